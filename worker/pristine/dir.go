package pristine

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/host/fsutil"
)

const (
	maxAttributeBytes = 1024 // of the names of a directory's extended attributes, and of each value
	// layoutFlags are the inode flags that ext4 changes as a directory grows: FS_INDEX_FL, FS_EXTENT_FL, FS_INLINE_DATA_FL.
	layoutFlags = 0x1000 | 0x80000 | 0x10000000
)

// dir is an open directory of a checkout.
type dir struct {
	fd     int
	prefix string // of its entries' paths in the checkout
}

// inDir calls f with the directory name in parent, which must not be a symlink.
func inDir(parent int, name, prefix string, f func(dir) error) error {
	d := dir{prefix: prefix}
	err := fsutil.IgnoringEINTR(func() (err error) {
		d.fd, err = unix.Openat(parent, name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
		return err
	})
	if err != nil {
		return &fs.PathError{Op: "open", Path: name, Err: err}
	}
	return errors.Join(f(d), unix.Close(d.fd))
}

func inRoot(checkout string, f func(dir) error) error { return inDir(unix.AT_FDCWD, checkout, "", f) }

func (d dir) in(name string, f func(dir) error) error { return inDir(d.fd, name, d.prefix+name+"/", f) }

func (d dir) call(op, name string, f func() error) error {
	if err := fsutil.IgnoringEINTR(f); err != nil {
		return &fs.PathError{Op: op, Path: d.prefix + name, Err: err}
	}
	return nil
}

// each calls f with the name of each entry. f may remove that entry.
func (d dir) each(f func(name string) error) error {
	var buf [8 << 10]byte
	for {
		n := 0
		err := d.call("readdir", ".", func() (err error) {
			n, err = unix.ReadDirent(d.fd, buf[:])
			return err
		})
		if err != nil || n == 0 {
			return err
		}
		_, _, names := unix.ParseDirent(buf[:n], -1, nil)
		for _, name := range names {
			if err := f(name); err != nil {
				return err
			}
		}
	}
}

func (d dir) stat(name string) (st unix.Stat_t, err error) {
	err = d.call("lstat", name, func() error { return unix.Fstatat(d.fd, name, &st, unix.AT_SYMLINK_NOFOLLOW) })
	return st, err
}

// touch sets an entry's atime and mtime.
func (d dir) touch(name string, at unix.Timespec) error {
	return d.call("utimensat", name, func() error {
		return unix.UtimesNanoAt(d.fd, name, []unix.Timespec{at, at}, unix.AT_SYMLINK_NOFOLLOW)
	})
}

// dirState is a directory's own metadata. Its ctime is of no use, because it changes with the entries.
type dirState struct {
	mode, uid, gid, flags uint32
	attributes            string
}

func (d dir) state() (dirState, error) {
	st, err := d.stat(".")
	if err != nil {
		return dirState{}, err
	}
	flags, err := unix.IoctlGetUint32(d.fd, unix.FS_IOC_GETFLAGS)
	if err != nil {
		return dirState{}, os.NewSyscallError("FS_IOC_GETFLAGS", err)
	}
	var buf [maxAttributeBytes]byte
	n, err := unix.Flistxattr(d.fd, buf[:])
	if err != nil {
		return dirState{}, os.NewSyscallError("flistxattr", err)
	}
	var attributes strings.Builder
	for name := range strings.FieldsFuncSeq(string(buf[:n]), func(r rune) bool { return r == 0 }) {
		if n, err = unix.Fgetxattr(d.fd, name, buf[:]); err != nil {
			return dirState{}, os.NewSyscallError("fgetxattr", err)
		}
		fmt.Fprintf(&attributes, "%q=%q", name, string(buf[:n]))
	}
	return dirState{st.Mode, st.Uid, st.Gid, flags &^ layoutFlags, attributes.String()}, nil
}
