package artifact

import (
	"errors"
	"fmt"
	"math"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// smallBytes is the size limit for small files. A small file lies within one chunk, and is created, written and given
// its mode and time in one step when that chunk arrives. Separate steps would take three times as long for a tree of
// 100,000 files. Other files are created and preallocated in advance.
const smallBytes = earlyBytes

// findSmall returns the set of small files. It is empty for a tree of up to MaxFsyncFiles entries, which are synced one
// by one.
func (t *Tree) findSmall() bitset {
	small := newBitset(len(t.manifest.Files))
	if len(t.manifest.Files) <= MaxFsyncFiles {
		return small
	}
	var extents []starling.Extent
	for i := range t.manifest.Chunks {
		extents = t.layout.Extents(extents[:0], i)
		for _, e := range extents {
			if f := &t.manifest.Files[e.File]; e.Length == f.Size && f.Size < smallBytes && f.Mode&0o400 != 0 {
				small.set(e.File)
			}
		}
	}
	return small
}

// makeSmall makes a small file, in place of what an interrupted process may have left there.
func (t *Tree) makeSmall(at *openat, i int, data []byte) error {
	f := &t.manifest.Files[i]
	const flags = unix.O_WRONLY | unix.O_CREAT | unix.O_EXCL
	fd, err := at.open(f.Path, flags, workFileMode)
	if errors.Is(err, unix.EEXIST) {
		if err = at.remove(f.Path); err == nil {
			fd, err = at.open(f.Path, flags, workFileMode)
		}
	}
	if err != nil {
		return err
	}
	var st unix.Stat_t
	if err = writeAll(fd, data, 0); err == nil {
		err = stampFile(fd, f.Mode, t.manifest.Time)
	}
	if err == nil {
		err = unix.Fstat(fd, &st)
	}
	if err = errors.Join(err, unix.Close(fd)); err != nil {
		return err
	}
	t.noteMade(i, &st)
	return nil
}

// noteMade records the stamp of a small file that is complete.
func (t *Tree) noteMade(i int, st *unix.Stat_t) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.made == nil {
		t.made = make([]stamp, len(t.manifest.Files))
	}
	t.made[i] = stampOf(st)
}

// stampFile sets an open file's mode, and its time in Unix seconds. If seconds is 0, the time is left unchanged.
func stampFile(fd int, mode uint32, seconds int64) error {
	if seconds > 0 {
		at := unix.Timeval{Sec: seconds}
		if err := unix.Futimes(fd, []unix.Timeval{at, at}); err != nil {
			return err
		}
	}
	return unix.Fchmod(fd, mode&0o777)
}

// checkRoom fails if the disk has no room for the small files, for which nothing is reserved.
func (t *Tree) checkRoom(from *reuse) error {
	dir, err := t.root.Open(".")
	if err != nil {
		return err
	}
	var fs unix.Statfs_t
	if err := errors.Join(unix.Fstatfs(int(dir.Fd()), &fs), dir.Close()); err != nil {
		return fmt.Errorf("statfs: %w", err)
	}
	block := max(int64(fs.Bsize), 1)
	blocks := int64(0)
	for i := range t.manifest.Files {
		if t.small.get(i) && !from.provides(t, i) {
			blocks += (t.manifest.Files[i].Size + block - 1) / block
		}
	}
	if free := int64(min(fs.Bavail, math.MaxInt64)); blocks > free {
		return fmt.Errorf("small files take %d bytes: %w", blocks*block, unix.ENOSPC)
	}
	return nil
}
