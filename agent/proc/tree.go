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

// Intervals and limits for stopping processes.
const (
	killTimeout     = 10 * time.Second // after SIGKILL; a survivor is stuck in the kernel or belongs to another user
	scanPause       = 50 * time.Millisecond
	signalScans     = 2 // scans that send the stop signal; processes that start later are part of the app's shutdown
	emptyScans      = 2 // consecutive empty scans required, because a process may fork and exit during one
	maxEnvironBytes = 1 << 20
	treeBits        = 22 // low bits of a tree ID; the higher bits identify the app
	treeMask        = 1<<treeBits - 1
)

// Tree identifies a process tree, which is a command and all its descendants, or all trees of an app. Processes are
// marked with RLIMIT_LOCKS, which has had no effect since Linux 2.4.25, and which descendants keep even if they change
// their session, parent, environment or user. The soft limit identifies the tree, and the hard limit the app. Processes
// in the tree's cgroup, if it has one, are members too.
type Tree struct {
	App    string   // the app's directory, as in EnvAppDir
	TreeID uint64   // 0: all trees of the app
	Spare  []uint64 // trees to exclude if TreeID is 0
	alone  int      // PID of the first process if it could not be marked, otherwise 0
}

// NewTree returns a random ID for a new tree of an app.
func NewTree(app string) uint64 {
	return appMark(app)&^(1<<treeBits-1) | 1 + rand.Uint64N(1<<treeBits-2)
}

// ApartFrom returns the Tree.App of an app's commands that have Command.Apart.
func ApartFrom(app string) string { return filepath.Join(app, "apart") }

// appMark is the hard limit of an app's processes, above the soft limits of all its trees.
func appMark(app string) uint64 {
	h := sha256.Sum256([]byte(app))
	return binary.BigEndian.Uint64(h[:])>>2 | treeMask // stays below RLIM_INFINITY
}

// mark makes a process that has just started, and what it may have started, part of the tree.
func (k *Tree) mark(pid int) {
	limit := unix.Rlimit{Cur: k.TreeID, Max: appMark(k.App)}
	if err := unix.Prlimit(pid, unix.RLIMIT_LOCKS, &limit, nil); err != nil {
		k.alone = pid // it runs as another user, or under a lower limit
		return
	}
	for _, child := range ChildrenOf(pid) {
		if soft, _ := locksOf(processID{pid: child}); soft != k.TreeID {
			k.mark(child)
		}
	}
}

// Look returns the live processes of k, except the calling process.
func (k *Tree) Look() ([]int, error) {
	all, err := hostProcesses.list()
	if err != nil {
		return nil, fmt.Errorf("list processes: %w", err)
	}
	known := map[int]bool{}
	for _, pid := range append(k.inCgroup(), k.lineage()...) {
		known[pid] = true
	}
	var out []int
	self, mark := os.Getpid(), appMark(k.App)
	for _, id := range all {
		if id.pid != self && (known[id.pid] || k.has(id, mark)) && Living(id.pid) {
			out = append(out, id.pid)
		}
	}
	return out, nil
}

// has reports whether a process is marked as one of k. mark is that of k's app.
func (k *Tree) has(id processID, mark uint64) bool {
	soft, hard := locksOf(id)
	switch {
	case hard == mark:
		return k.TreeID == soft || k.TreeID == 0 && !slices.Contains(k.Spare, soft)
	case k.TreeID != 0, hard == appMark(ApartFrom(k.App)):
		return false
	}
	return namesApp(id, k.App) // started by an agent that did not set limits, or where it could not
}

// lineage lists the first process and its descendants, for a tree that could not be marked.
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

// End sends the signal ask once to each process of k, and kills those that remain after grace. It waits until all have
// exited, and returns how many there were at first.
func (k *Tree) End(ask unix.Signal, grace time.Duration) (found int, err error) {
	asked, trees := map[int]bool{}, map[uint64]bool{}
	due := time.Now().Add(grace)
	if ask == unix.SIGKILL {
		due = time.Now()
	}
	var killing time.Time // when SIGKILL was first sent
	pause := time.Millisecond
	for looks, clear := 0, 0; ; looks++ {
		left, err := k.Look()
		if err != nil {
			return found, err
		}
		left = k.spareLater(left, trees, looks < signalScans)
		if looks == 0 {
			found = len(left)
		}
		if len(left) == 0 {
			if clear++; clear == emptyScans {
				return found, nil
			}
			continue
		}
		clear = 0
		if killing.IsZero() && !time.Now().Before(due) {
			killing, pause = time.Now(), time.Millisecond
		}
		switch {
		case !killing.IsZero() && time.Since(killing) > killTimeout:
			return found, fmt.Errorf("%d processes cannot be killed, the first is %d", len(left), left[0])
		case !killing.IsZero():
			k.kill(left)
		case looks < signalScans:
			signalOnce(ask, left, asked)
		}
		time.Sleep(pause)
		pause = min(2*pause, scanPause)
	}
}

// spareLater removes the processes of trees that began while all others of the app were being ended, such as a restarted
// release. known collects the trees of the early scans.
func (k *Tree) spareLater(pids []int, known map[uint64]bool, early bool) []int {
	if k.TreeID != 0 {
		return pids
	}
	return slices.DeleteFunc(pids, func(pid int) bool {
		tree, app := locksOf(processID{pid: pid})
		if early || known[tree] || app != appMark(k.App) {
			known[tree] = true
			return false
		}
		k.Spare = append(slices.Clip(k.Spare), tree)
		return true
	})
}

// signalOnce signals the processes that were not signalled yet. It signals process groups, to include children that are being
// forked. Errors are ignored, because the next scan finds any survivors.
func signalOnce(s unix.Signal, pids []int, told map[int]bool) {
	for _, pid := range pids {
		group, err := unix.Getpgid(pid)
		if err != nil {
			continue // it has ended
		}
		to := -group
		if group == unix.Getpgrp() || !slices.Contains(pids, group) && Living(group) {
			to = pid // its process group is outside the tree
		}
		if !told[to] {
			told[to] = true
			_ = unix.Kill(to, s)
		}
	}
}

// kill sends SIGKILL. Errors are ignored, because the next scan finds any survivors.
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
		if Living(pid) { // the pidfd was opened first, so a reuse of the PID after this check is harmless
			_ = unix.PidfdSendSignal(fd, unix.SIGKILL, nil, 0)
		}
		_ = unix.Close(fd)
	}
}

// locksOf returns a process's RLIMIT_LOCKS, or zeros if it has exited.
func locksOf(id processID) (soft, hard uint64) {
	var limit unix.Rlimit
	if err := unix.Prlimit(id.pid, unix.RLIMIT_LOCKS, nil, &limit); err == nil {
		return limit.Cur, limit.Max
	} else if !errors.Is(err, unix.EPERM) {
		return 0, 0
	}
	hostProcesses.inspect(id, limitsFile, func() bool {
		b, err := os.ReadFile(File(id.pid, "limits")) // readable even for another user's process
		if err != nil {
			return false
		}
		_, rest, found := strings.Cut(string(b), "Max file locks")
		if _, err := fmt.Sscan(rest, &soft, &hard); err != nil {
			soft, hard = 0, 0 // unlimited
		}
		return found && hard == 0
	})
	return soft, hard
}

// Living reports whether a process exists and is not a zombie.
func Living(pid int) bool {
	b, err := os.ReadFile(File(pid, "stat"))
	if err != nil {
		return false
	}
	state := b[bytes.LastIndexByte(b, ')')+1:]
	return len(state) > 1 && state[1] != 'Z' && state[1] != 'X'
}

// namesApp reports whether a process's environment names an app's directory.
func namesApp(id processID, app string) (named bool) {
	hostProcesses.inspect(id, environFile, func() bool {
		f, err := os.Open(File(id.pid, "environ"))
		if err != nil {
			return false // ended, or another user's
		}
		defer f.Close()
		b, err := io.ReadAll(io.LimitReader(f, maxEnvironBytes))
		if err != nil {
			return false // it has just ended
		}
		if bytes.Contains(b, []byte(EnvAppDir+"=")) {
			named = slices.Contains(strings.Split(string(b), "\x00"), EnvAppDir+"="+app)
			return false
		}
		_, err = f.ReadAt(make([]byte, 1), 0) // fails if an exec has cut the read short
		return len(b) > 0 && err == nil
	})
	return named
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
