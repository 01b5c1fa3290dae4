package native

import (
	"cmp"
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
	f, err := d.footprintOf(m, nextDir)
	if err != nil {
		return err
	}
	if err := cmp.Or(f.socketConflict(m.listens), f.pidFileConflict()); err != nil {
		return err
	}
	if f.fileConflict(httpService) == nil {
		return nil
	}
	time.Sleep(lockRecheck)
	return f.fileConflict(httpService)
}

func (f *footprint) socketConflict(own []uint16) error {
	held := sockets.HeldBy(f.pids)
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
	names, err := sockets.BoundUnix(f.network)
	for inode, name := range names {
		keeper := strings.HasPrefix(name, "/proc/self/fd/") && strings.HasPrefix(filepath.Base(name), proc.KeeperPrefix)
		if held[inode] != "" && !keeper && f.shared(name) && !autoboundRE.MatchString(name) {
			return fmt.Errorf("it serves the Unix socket %q", name)
		}
	}
	return err
}

// pidFileConflict looks for a file NAME.pid that names one of the processes.
func (f *footprint) pidFileConflict() error {
	for _, name := range f.pidFiles {
		// The app owns the directory, so the file may have become a link or a pipe.
		file, err := os.OpenFile(name, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
		if err != nil {
			continue
		}
		var pid int
		_, err = fmt.Fscan(io.LimitReader(file, 32), &pid)
		_ = file.Close() // only read
		if err == nil && slices.Contains(f.ownPIDs, pid) {
			return fmt.Errorf("it has the PID file %q", filepath.Base(name))
		}
	}
	return nil
}

// fileConflict looks for an exclusive file lock. Unless the app is an HTTP service, it also looks for
// files in the data directory that are open for writing, as those of a database are.
func (f *footprint) fileConflict(httpService bool) error {
	for _, pid := range f.pids {
		fds, _ := os.ReadDir(proc.File(pid, "fd")) // a process that has exited has none
		for _, fd := range fds {
			path, err := os.Readlink(proc.File(pid, "fd/"+fd.Name()))
			if err != nil || !filepath.IsAbs(path) || !f.shared(path) || strings.HasSuffix(path, " (deleted)") {
				continue
			}
			info, err := os.ReadFile(proc.File(pid, "fdinfo/"+fd.Name()))
			if err != nil {
				continue // closed meanwhile
			}
			if writeLockRE.Match(info) {
				return fmt.Errorf("it holds a lock on %q", path)
			}
			if !httpService && f.data(path) && openForWriting(info) {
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
