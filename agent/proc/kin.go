package proc

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Pace and bounds of ending processes.
const (
	killWithin      = 10 * time.Second // from SIGKILL on; who is there still hangs in the kernel, or belongs to another user
	lookPause       = 50 * time.Millisecond
	askLooks        = 2 // during which who is found is asked to end: what starts later belongs to somebody's way to end
	clearLooks      = 2 // in a row that find nobody: one process may fork and end during a look
	maxEnvironBytes = 1 << 20
	treeBits        = 22 // of a mark; those above are the app's
	treeMask        = 1<<treeBits - 1
)

// Tree says which processes belong together: a tree, which is a command and all that it has started, or all
// trees of an app. They are known by a limit that every descendant inherits, whatever session, parent,
// environment or user it takes: RLIMIT_LOCKS, which has limited nothing since Linux 2.4.25. The soft limit names
// the tree, the hard one the app. Where there is a cgroup for them, who is in it belongs to them as well.
type Tree struct {
	App    string   // its directory, which the environment names in envAppDir
	TreeID uint64   // 0: all of the app's
	Spare  []uint64 // trees that do not count as the app's
	alone  int      // the first process of a tree that could not be marked; 0: it was
}

// NewTree returns what names a new tree of an app.
func NewTree(app string) uint64 {
	return appMark(app)&^(1<<treeBits-1) | 1 + rand.Uint64N(1<<treeBits-2)
}

// appMark is the hard limit of an app's processes, above the soft limits of all its trees.
func appMark(app string) uint64 {
	h := sha256.Sum256([]byte(app))
	return binary.BigEndian.Uint64(h[:])>>2 | treeMask // no limit at all would be the highest number
}

// mark makes a process that has just started, and what it may have started, part of the tree.
func (k *Tree) mark(pid int) {
	limit := unix.Rlimit{Cur: k.TreeID, Max: appMark(k.App)}
	if err := unix.Prlimit(pid, unix.RLIMIT_LOCKS, &limit, nil); err != nil {
		k.alone = pid // it runs as another user, or under a lower limit
		return
	}
	for _, child := range ChildrenOf(pid) {
		if soft, _ := locksOf(child); soft != k.TreeID {
			k.mark(child)
		}
	}
}

// Look returns the living processes that belong to k, but for this one.
func (k *Tree) Look() ([]int, error) {
	proc, err := os.Open("/proc")
	if err != nil {
		return nil, fmt.Errorf("list processes: %w", err)
	}
	names, err := proc.Readdirnames(-1)
	if err = errors.Join(err, proc.Close()); err != nil {
		return nil, fmt.Errorf("list processes: %w", err)
	}
	known := map[int]bool{}
	for _, pid := range append(k.inCgroup(), k.lineage()...) {
		known[pid] = true
	}
	var out []int
	for _, name := range names {
		pid, err := strconv.Atoi(name)
		if err == nil && pid != os.Getpid() && (known[pid] || k.has(pid)) && Living(pid) {
			out = append(out, pid)
		}
	}
	return out, nil
}

// has reports whether a process is marked as one of k.
func (k *Tree) has(pid int) bool {
	soft, hard := locksOf(pid)
	switch {
	case hard == appMark(k.App):
		return k.TreeID == soft || k.TreeID == 0 && !slices.Contains(k.Spare, soft)
	case k.TreeID != 0:
		return false
	}
	return namesApp(pid, k.App) // started by an agent that did not set limits, or where it could not
}

// lineage lists the children, and theirs, of a tree that could not be marked.
func (k *Tree) lineage() []int {
	if k.alone == 0 {
		return nil
	}
	all := []int{k.alone}
	for i := 0; i < len(all); i++ {
		all = append(all, ChildrenOf(all[i])...)
	}
	return all
}

// End has all of k end: a signal asks each process once, and who is there after grace is killed. It returns
// when nobody is left, and how many there were at first.
func (k *Tree) End(ask unix.Signal, grace time.Duration) (found int, err error) {
	asked := map[int]bool{}
	due := time.Now().Add(grace)
	if ask == unix.SIGKILL {
		due = time.Now()
	}
	var killing time.Time // since when
	pause := time.Millisecond
	for looks, clear := 0, 0; ; looks++ {
		left, err := k.Look()
		if err != nil {
			return found, err
		}
		if looks == 0 {
			found = len(left)
		}
		if len(left) == 0 {
			if clear++; clear == clearLooks {
				return found, nil
			}
			continue
		}
		clear = 0
		if killing.IsZero() && !time.Now().Before(due) {
			killing, pause = time.Now(), time.Millisecond
		}
		switch {
		case !killing.IsZero() && time.Since(killing) > killWithin:
			return found, fmt.Errorf("%d processes cannot be killed, the first is %d", len(left), left[0])
		case !killing.IsZero():
			k.kill(left)
		case looks < askLooks:
			tell(ask, left, asked)
		}
		time.Sleep(pause)
		pause = min(2*pause, lookPause)
	}
}

// tell sends a signal to processes that have not had it, by groups: so one that is just being forked has
// it, too. Whether somebody was still there to hear it, the next look tells.
func tell(s unix.Signal, pids []int, told map[int]bool) {
	for _, pid := range pids {
		group, err := unix.Getpgid(pid)
		if err != nil {
			continue // it has ended
		}
		to := -group
		if group == unix.Getpgrp() || !slices.Contains(pids, group) && Living(group) {
			to = pid // it has joined a group of others
		}
		if !told[to] {
			told[to] = true
			_ = unix.Kill(to, s)
		}
	}
}

// kill kills processes. Whether it did, the next look tells.
func (k *Tree) kill(pids []int) {
	k.killCgroup()
	for _, pid := range pids {
		fd, err := unix.PidfdOpen(pid, 0)
		if errors.Is(err, unix.ENOSYS) { // before Linux 5.3
			_ = unix.Kill(pid, unix.SIGKILL)
		}
		if err != nil {
			continue // it has ended
		}
		if Living(pid) { // the number is still its own: the descriptor was there before
			_ = unix.PidfdSendSignal(fd, unix.SIGKILL, nil, 0)
		}
		_ = unix.Close(fd)
	}
}

// locksOf returns a process's limits that mark it; zeros if it has ended.
func locksOf(pid int) (soft, hard uint64) {
	var limit unix.Rlimit
	if err := unix.Prlimit(pid, unix.RLIMIT_LOCKS, nil, &limit); err == nil {
		return limit.Cur, limit.Max
	} else if !errors.Is(err, unix.EPERM) {
		return 0, 0
	}
	b, err := os.ReadFile(File(pid, "limits")) // of another user's process everybody may read them
	if err != nil {
		return 0, 0
	}
	_, rest, _ := strings.Cut(string(b), "Max file locks")
	if _, err := fmt.Sscan(rest, &soft, &hard); err != nil {
		return 0, 0 // unlimited
	}
	return soft, hard
}

// Living reports whether a process is there and no zombie.
func Living(pid int) bool {
	b, err := os.ReadFile(File(pid, "stat"))
	if err != nil {
		return false
	}
	state := b[bytes.LastIndexByte(b, ')')+1:]
	return len(state) > 1 && state[1] != 'Z' && state[1] != 'X'
}

// namesApp reports whether a process's environment names an app's directory.
func namesApp(pid int, app string) bool {
	f, err := os.Open(File(pid, "environ"))
	if err != nil {
		return false // ended, or another user's
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, maxEnvironBytes))
	if err != nil {
		return false // it has just ended
	}
	for entry := range bytes.SplitSeq(b, []byte{0}) {
		if string(entry) == EnvAppDir+"="+app {
			return true
		}
	}
	return false
}

// ChildrenOf lists the children of a process; none if it has ended.
func ChildrenOf(pid int) []int {
	threads, err := os.ReadDir(File(pid, "task"))
	if err != nil {
		return nil
	}
	var out []int
	for _, t := range threads {
		b, err := os.ReadFile(File(pid, "task/"+t.Name()+"/children"))
		if err != nil {
			continue // the thread has ended
		}
		for word := range strings.FieldsSeq(string(b)) {
			if child, err := strconv.Atoi(word); err == nil {
				out = append(out, child)
			}
		}
	}
	return out
}

func File(pid int, name string) string { return "/proc/" + strconv.Itoa(pid) + "/" + name }

// ParentOf returns a process's parent; 0 if it has ended.
func ParentOf(pid int) int {
	b, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "stat"))
	if err != nil {
		return 0
	}
	// PID (NAME) STATE PPID …, and the name may hold anything.
	rest := strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:]))
	if len(rest) < 2 {
		return 0
	}
	parent, _ := strconv.Atoi(rest[1]) // 0 ends the search as well
	return parent
}
