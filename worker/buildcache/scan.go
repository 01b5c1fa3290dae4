package buildcache

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// seen is a directory entry with its current metadata.
type seen struct {
	File
	used    bool  // written or read since it was marked as unused, see markUnused
	touched int64 // ctime in Unix nanoseconds, which tools cannot set
}

// scan lists a folder in the order of a Listing. Sockets, pipes and devices are left out: they mean nothing elsewhere.
func scan(ctx context.Context, dir string) ([]seen, error) {
	var all []seen
	dirs, paths := []string{"."}, 0
	for len(dirs) > 0 {
		in := dirs[len(dirs)-1]
		dirs = dirs[:len(dirs)-1]
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		entries, err := os.ReadDir(filepath.Join(dir, in))
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			s, ok, err := look(dir, path.Join(in, e.Name()))
			paths += len(s.Path) + len(s.Link)
			switch {
			case err != nil:
				return nil, err
			case !ok:
				continue
			case len(all) == MaxFiles:
				return nil, fmt.Errorf("more than %d files", MaxFiles)
			case paths > maxPathsBytes:
				return nil, fmt.Errorf("more than %d bytes of paths", maxPathsBytes)
			case s.kind() == unix.S_IFDIR:
				dirs = append(dirs, s.Path)
			}
			all = append(all, s)
		}
	}
	slices.SortFunc(all, func(a, b seen) int { return cmp.Compare(a.Path, b.Path) })
	return all, nil
}

// look stats an entry. ok is false for file types that are not saved.
func look(dir, name string) (s seen, ok bool, err error) {
	full := filepath.Join(dir, name)
	var st unix.Stat_t
	if err := unix.Lstat(full, &st); err != nil {
		return s, false, &fs.PathError{Op: "lstat", Path: full, Err: err}
	}
	if err := starling.CheckPath(name); err != nil {
		return s, false, err
	}
	s.File = File{Path: name, Mode: st.Mode & (unix.S_IFMT | 0o777), Modified: st.Mtim.Nano()}
	s.touched = st.Ctim.Nano()
	switch s.kind() {
	case unix.S_IFDIR:
	case unix.S_IFREG:
		s.Size = st.Size
		s.used = st.Atim.Nano() >= st.Mtim.Nano()
	case unix.S_IFLNK:
		s.Link, err = os.Readlink(full)
	default:
		return s, false, nil
	}
	return s, true, err
}

func parent(name string) string { return path.Dir(name) }

// unusedAtimeOffset is how far an unused file's atime is set before its mtime. Linux then updates the atime at the first
// read, even with the default mount option relatime.
const unusedAtimeOffset = 1e9 // ns

// times returns the atime and mtime that mark a file as unused.
func times(modified int64) []unix.Timespec {
	return []unix.Timespec{unix.NsecToTimespec(modified - unusedAtimeOffset), unix.NsecToTimespec(modified)}
}

// markUnused sets a file's times so that its next use can be detected.
func markUnused(dir string, f *File) error {
	full := filepath.Join(dir, f.Path)
	if err := unix.UtimesNanoAt(unix.AT_FDCWD, full, times(f.Modified), unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return &fs.PathError{Op: "utimensat", Path: full, Err: err}
	}
	return nil
}

// TellsUse reports whether reads update atimes on the file system of dir, which may be mounted with noatime.
func TellsUse(dir string) (tells bool, err error) {
	before, err := os.Stat(dir) // preserve the mtime, which records when a build last used dir
	if err != nil {
		return false, err
	}
	f, err := os.CreateTemp(dir, "atime-*")
	if err != nil {
		return false, err
	}
	defer func() {
		err = errors.Join(err, f.Close(), os.Remove(f.Name()), os.Chtimes(dir, time.Time{}, before.ModTime()))
	}()
	if _, err := f.WriteString("x"); err != nil {
		return false, err
	}
	name := filepath.Base(f.Name())
	s, _, err := look(dir, name)
	if err != nil {
		return false, err
	}
	if err := markUnused(dir, &s.File); err != nil {
		return false, err
	}
	if _, err := f.ReadAt(make([]byte, 1), 0); err != nil {
		return false, err
	}
	s, _, err = look(dir, name)
	return s.used, err
}
