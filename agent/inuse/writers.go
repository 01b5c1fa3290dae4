package inuse

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// HasWriter reports whether a process has a regular file open for writing, in which case the kernel refuses a read lease.
// It is false if that cannot be tested.
func HasWriter(root *os.Root, name string) bool {
	if info, err := root.Lstat(name); err != nil || !info.Mode().IsRegular() {
		return false
	}
	f, err := root.OpenFile(name, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return false
	}
	defer f.Close() // which ends the lease
	_, err = unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_RDLCK)
	return errors.Is(err, unix.EAGAIN)
}
