package artifact

import (
	"errors"
	"fmt"
	"io/fs"
	"time"

	"golang.org/x/sys/unix"
)

// An unfinished tree knows the stamp that its own last change has left on each file. It compares that before the next
// change, and reads a file again only if somebody else may have written to it. See DESIGN.md.

// knownStamp returns the stamp that entry i had when it was last known to contain its held chunks. It is zero if nothing was written yet.
func (t *Tree) knownStamp(i int) stamp {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.known[i]
}

func (t *Tree) setKnown(i int, s stamp) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.known[i] = s
}

// note records the stamp that the tree's own change has left on file i. Unless intact is set, it marks the file for verification instead.
func (t *Tree) note(i int, st *unix.Stat_t, intact bool) {
	if intact && st.Size == t.manifest.Files[i].Size {
		t.setKnown(i, stampOf(st))
	} else {
		t.setKnown(i, stamp{inode: unverifiedInode})
	}
}

// hasOwnTime reports whether a file still has the mtime that the tree has given it. Any write replaces that.
func (t *Tree) hasOwnTime(st *unix.Stat_t) bool {
	return st.Mtim.Nano() == t.seconds*int64(time.Second)
}

// withLease calls change, during which others who open or truncate the file have to wait. alone is false if the kernel
// grants no lease, because somebody else has the file open or the file system has none. change is called nevertheless.
func withLease(fd int, change func() error) (alone bool, err error) {
	if _, err := unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_WRLCK); err != nil {
		return false, change()
	}
	err = change()
	_, expired := unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_UNLCK) // after fs.lease-break-time
	return expired == nil, err
}

// writeGuarded writes to a file, and keeps track of whether only this tree has done so.
func (t *Tree) writeGuarded(f *openFile, data []byte, offset int64) error {
	f.writing.Lock()
	defer f.writing.Unlock()
	fd := int(f.Fd())
	var before, after unix.Stat_t
	alone, err := withLease(fd, func() error {
		if err := unix.Fstat(fd, &before); err != nil {
			return err
		}
		if before.Nlink == 0 {
			return fmt.Errorf("%q has been removed: %w", t.manifest.Files[f.index].Path, fs.ErrNotExist)
		}
		_, err := f.WriteAt(data, offset)
		return errors.Join(err, setTime(fd, t.seconds), unix.Fstat(fd, &after))
	})
	known := t.knownStamp(f.index)
	t.note(f.index, &after, alone && (known == stamp{} || known == stampOf(&before)))
	return err
}

// sealFile gives file i of an unfinished tree its mode. It has its time already.
func (t *Tree) sealFile(at *openat, i int, sync bool) error {
	f := &t.manifest.Files[i]
	fd, err := at.open(f.Path, unix.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	var before, after unix.Stat_t
	err = errors.Join(unix.Fstat(fd, &before), unix.Fchmod(fd, f.Mode&0o777), unix.Fstat(fd, &after))
	t.note(i, &after, stampOf(&before) == t.knownStamp(i) && after.Mtim == before.Mtim)
	if err == nil && sync {
		err = syncFD(fd)
	}
	return errors.Join(err, unix.Close(fd))
}

// saveKnown stores the known stamps, so that the next process can continue the tree without reading it. The tree must be flushed.
func (t *Tree) saveKnown() error {
	t.mu.Lock()
	state, known := t.state(), t.known
	t.mu.Unlock()
	if known == nil {
		return nil
	}
	if err := writeHave(t.dir, state); err != nil { // first: the stamps say nothing about chunks that were forgotten
		return err
	}
	return t.dir.WriteFile(draftStampsFile, encodeStamps(t.artifact, known), 0o600)
}

// loadKnown returns what saveKnown has stored. If that is missing or incomplete, no stamp matches.
func (t *Tree) loadKnown() []stamp {
	if stamps, err := t.loadStamps(draftStampsFile); err == nil {
		return stamps
	}
	return make([]stamp, len(t.manifest.Files))
}
