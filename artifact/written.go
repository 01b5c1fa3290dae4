package artifact

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// Limits of [Tree.Written].
const (
	maxWrittenEntries = 50_000
	maxWrittenFiles   = 1000
)

// Written lists the regular files of a finished tree that are new or modified, and were last changed after since.
// It ignores files and directories whose base name skip accepts. It reads only metadata, changes nothing and takes no lock.
//
// The search is breadth-first, and stops after about 50,000 entries or 1,000 new files, or when ctx ends.
// complete is then false, as it is if a directory cannot be read.
func (t *Tree) Written(ctx context.Context, since time.Time, skip func(name string) bool) (paths []string, complete bool, err error) {
	s := writtenSearch{t: t, since: since, skip: skip, dirs: []string{"."}, now: make([]found, len(t.manifest.Files))}
	at := &openat{root: t.root}
	complete = true
	for i := 0; i < len(s.dirs) && !s.exhausted(ctx); i++ {
		if err := s.readDir(ctx, at, s.dirs[i]); err != nil && !errors.Is(err, fs.ErrNotExist) {
			complete = false
		}
	}
	complete = complete && !s.exhausted(ctx)
	stamps, err := t.readStamps(s.now)
	if err = errors.Join(err, at.close()); err != nil {
		return nil, false, err
	}
	for i, now := range s.now {
		f, was := &t.manifest.Files[i], stamps[i]
		if now.kind() == unix.S_IFREG && (now.size != f.Size || was.inode != unverifiedInode && now.modified != was.modified) {
			s.paths = append(s.paths, f.Path)
		}
	}
	slices.Sort(s.paths)
	return s.paths, complete, nil
}

type writtenSearch struct {
	t     *Tree
	since time.Time
	skip  func(string) bool

	entries int
	dirs    []string
	now     []found // by manifest entry; zero unless it may have been written
	paths   []string
}

func (s *writtenSearch) exhausted(ctx context.Context) bool {
	return s.entries >= maxWrittenEntries || len(s.paths) >= maxWrittenFiles || ctx.Err() != nil
}

func (s *writtenSearch) readDir(ctx context.Context, at *openat, dir string) error {
	fd, err := at.open(dir, unix.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	d := os.NewFile(uintptr(fd), dir)
	defer d.Close()
	for !s.exhausted(ctx) {
		names, err := d.Readdirnames(surveyEntries)
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return err
		}
		s.entries += len(names)
		for _, name := range slices.DeleteFunc(names, s.skip) {
			var st unix.Stat_t
			if err := unix.Fstatat(fd, name, &st, unix.AT_SYMLINK_NOFOLLOW); err == nil {
				s.add(path.Join(dir, name), &st)
			} else if !errors.Is(err, unix.ENOENT) {
				return err
			}
		}
	}
	return nil
}

func (s *writtenSearch) add(name string, st *unix.Stat_t) {
	now := found{stamp: stampOf(st), size: st.Size, mode: st.Mode}
	switch i, listed := s.t.entry(name); {
	case now.kind() == unix.S_IFDIR:
		s.dirs = append(s.dirs, name)
	case now.kind() != unix.S_IFREG, !time.Unix(st.Ctim.Unix()).After(s.since):
	case listed:
		s.now[i] = now
	default:
		s.paths = append(s.paths, name)
	}
}
