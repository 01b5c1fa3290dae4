package native

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/agent/sockets"
)

// lockRecheck is the delay that distinguishes a transaction's lock from one that a program holds for its lifetime.
const lockRecheck = 100 * time.Millisecond

var (
	autoboundRE = regexp.MustCompile(`^@[0-9a-f]{5}$`) // a name that the kernel chose
	writeLockRE = regexp.MustCompile(`(?m)^lock:.*\bWRITE\b`)
	openFlagsRE = regexp.MustCompile(`(?m)^flags:\s*([0-7]+)`)
)

// conflictOf returns what a running process holds that the release in nextDir would probably need too.
// With such a resource the new release would crash, corrupt data, or take clients before it is healthy.
func (d *Driver) conflictOf(m *member, nextDir string, httpService bool) error {
	// What lies in the previous release's own directory is not in the way.
	private := func(path string) bool {
		return m.spec.Dir != nextDir && path[0] != '@' && (!filepath.IsAbs(path) || strings.HasPrefix(path, m.spec.Dir+"/"))
	}
	pids := members{m}.pids()
	if err := socketConflict(pids, m.listens, private); err != nil {
		return err
	}
	if err := pidFileConflict(pids, d.conf.DataDir); err != nil {
		return err
	}
	if d.fileConflict(pids, private, httpService) == nil {
		return nil
	}
	time.Sleep(lockRecheck)
	return d.fileConflict(pids, private, httpService)
}

func socketConflict(pids []int, own []uint16, private func(path string) bool) error {
	held := sockets.HeldBy(pids)
	tcp, err := sockets.Listeners(0)
	if err != nil {
		return err
	}
	for _, l := range tcp {
		if held[l.Inode] != "" && !slices.Contains(own, l.At.Port()) {
			return fmt.Errorf("it also listens on port %d, which is not among its ports", l.At.Port())
		}
	}
	udp, err := sockets.BoundUDP()
	if err != nil {
		return err
	}
	from, to, err := sockets.EphemeralPorts()
	if err != nil {
		return err
	}
	for inode, port := range udp {
		if held[inode] != "" && (port < from || port > to || slices.Contains(own, port)) {
			return fmt.Errorf("it serves UDP on port %d", port)
		}
	}
	names, err := sockets.BoundUnix()
	for inode, name := range names {
		keeper := strings.HasPrefix(name, "/proc/self/fd/") && strings.HasPrefix(filepath.Base(name), proc.KeeperPrefix)
		if held[inode] != "" && !keeper && !private(name) && !autoboundRE.MatchString(name) {
			return fmt.Errorf("it serves the Unix socket %q", name)
		}
	}
	return err
}

// pidFileConflict looks for a file NAME.pid in the data directory that names one of the processes.
func pidFileConflict(pids []int, dataDir string) error {
	entries, _ := os.ReadDir(dataDir) // without the directory there is no such file
	for _, e := range entries {
		if !e.Type().IsRegular() || filepath.Ext(e.Name()) != ".pid" {
			continue
		}
		// The app owns the directory, so the file may have become a link or a pipe.
		f, err := os.OpenFile(filepath.Join(dataDir, e.Name()), os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
		if err != nil {
			continue
		}
		var pid int
		_, err = fmt.Fscan(io.LimitReader(f, 32), &pid)
		_ = f.Close() // only read
		if err == nil && slices.Contains(pids, pid) {
			return fmt.Errorf("it has the PID file %q", e.Name())
		}
	}
	return nil
}

// fileConflict looks for an exclusive file lock. Unless the app is an HTTP service, it also looks for
// files in the data directory that are open for writing, as those of a database are.
func (d *Driver) fileConflict(pids []int, private func(path string) bool, httpService bool) error {
	for _, pid := range pids {
		fds, _ := os.ReadDir(proc.File(pid, "fd")) // a process that has exited has none
		for _, fd := range fds {
			path, err := os.Readlink(proc.File(pid, "fd/"+fd.Name()))
			if err != nil || !filepath.IsAbs(path) || private(path) || strings.HasSuffix(path, " (deleted)") {
				continue
			}
			info, err := os.ReadFile(proc.File(pid, "fdinfo/"+fd.Name()))
			if err != nil {
				continue // closed meanwhile
			}
			if writeLockRE.Match(info) {
				return fmt.Errorf("it holds a lock on %q", path)
			}
			if !httpService && strings.HasPrefix(path, d.conf.DataDir+"/") && openForWriting(info) {
				return fmt.Errorf("it writes to %q", path)
			}
		}
	}
	return nil
}

func openForWriting(fdinfo []byte) bool {
	m := openFlagsRE.FindSubmatch(fdinfo)
	if m == nil {
		return false
	}
	flags, err := strconv.ParseUint(string(m[1]), 8, 64)
	return err == nil && flags&unix.O_ACCMODE != unix.O_RDONLY
}
