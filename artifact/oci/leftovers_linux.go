package oci

import (
	"archive/tar"
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	maxLeftoverBytes   = 32 << 20 // of memory; a larger layer is removed instead of reused
	leftoverEntryBytes = 48       // in addition to its path
	maxXattrListBytes  = 64 << 10 // the kernel's limit
)

// leftovers are the entries of an earlier layer in the directory that an extractor fills. Keeping an inode is several
// times cheaper than deleting one and creating another. Whatever the new layer does not claim is removed.
type leftovers struct {
	root  string
	kinds map[string]fs.FileMode // by path; their parents are always real directories
	buf   []byte
}

func findLeftovers(root string) (*leftovers, error) {
	l := &leftovers{root: root, kinds: map[string]fs.FileMode{}, buf: make([]byte, maxXattrListBytes)}
	if room := maxLeftoverBytes; l.list(".", &room) {
		return l, nil
	}
	clear(l.kinds)
	return l, emptyDir(root)
}

// list reports false if the directory cannot be listed completely.
func (l *leftovers) list(dir string, room *int) bool {
	entries, err := os.ReadDir(path.Join(l.root, dir))
	for _, e := range entries {
		name := path.Join(dir, e.Name())
		l.kinds[name] = e.Type()
		*room -= len(name) + leftoverEntryBytes
		if *room < 0 || e.IsDir() && !l.list(name, room) {
			return false
		}
	}
	return err == nil
}

func emptyDir(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		err = errors.Join(err, os.RemoveAll(path.Join(dir, e.Name())))
	}
	return err
}

// remove deletes the leftover with this path, if there is one.
func (l *leftovers) remove(name string) error {
	kind, ok := l.kinds[name]
	if !ok {
		return nil
	}
	delete(l.kinds, name)
	if kind.IsDir() {
		entries, err := os.ReadDir(path.Join(l.root, name))
		for _, e := range entries {
			err = errors.Join(err, l.remove(path.Join(name, e.Name())))
		}
		if err != nil {
			return err
		}
	}
	return os.RemoveAll(path.Join(l.root, name))
}

func (l *leftovers) removeAll() error {
	for name := range l.kinds {
		if err := l.remove(name); err != nil {
			return err
		}
	}
	return nil
}

// claimDir reports whether a leftover directory has this path. It removes any other leftover there.
func (l *leftovers) claimDir(name string) (bool, error) {
	if !l.kinds[name].IsDir() {
		return false, l.remove(name)
	}
	delete(l.kinds, name)
	return true, nil
}

// resetDir gives a directory the attributes and times of a new one.
func (l *leftovers) resetDir(fd int) error {
	names, err := l.attributes(fd)
	for _, name := range names {
		err = errors.Join(err, unix.Fremovexattr(fd, name))
	}
	return errors.Join(err, unix.UtimesNanoAt(fd, ".", nil, 0))
}

// claimStub reports whether the leftover with this path, in the directory dir, differs from the wanted stub only in its
// times. It removes any other leftover there.
func (l *leftovers) claimStub(dir int, name string, h *tar.Header, ids IDRange, redirect string) (bool, error) {
	if kind, ok := l.kinds[name]; !ok || !kind.IsRegular() || redirect == "" || len(h.PAXRecords) > 0 {
		return false, l.remove(name)
	}
	fd, err := unix.Openat(dir, path.Base(name), readFlags, 0)
	if err != nil {
		return false, err
	}
	var st unix.Stat_t
	names, err := l.attributes(fd)
	n, noRedirect := unix.Fgetxattr(fd, redirectXattr, l.buf[:len(redirect)])
	if err := errors.Join(err, unix.Fstat(fd, &st), unix.Close(fd)); err != nil {
		return false, err
	}
	if noRedirect != nil || string(l.buf[:n]) != redirect || !slices.Equal(names, []string{metacopyXattr, redirectXattr}) || st.Nlink != 1 ||
		st.Size != h.Size || int64(st.Mode&0o7777) != h.Mode&0o7777 || int(st.Uid) != ids.First+h.Uid || int(st.Gid) != ids.First+h.Gid {
		return false, l.remove(name)
	}
	delete(l.kinds, name)
	return true, nil
}

// attributes returns the sorted names of a file's attributes, of the kinds that a layer can set.
func (l *leftovers) attributes(fd int) ([]string, error) {
	const usualBytes = 256 // the kernel allocates as much as it is offered
	n, err := unix.Flistxattr(fd, l.buf[:usualBytes])
	if errors.Is(err, unix.ERANGE) {
		n, err = unix.Flistxattr(fd, l.buf)
	}
	if err != nil {
		return nil, err
	}
	names := slices.DeleteFunc(strings.Split(string(l.buf[:n]), "\x00"), func(name string) bool {
		return !strings.HasPrefix(name, "user.") && !strings.HasPrefix(name, "trusted.overlay.") && xattrPrefix+name != capabilityXattr
	})
	slices.Sort(names)
	return names, nil
}
