package artifact

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
	"unicode/utf8"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/host/fsutil"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	walkWorkers   = 4        // directories listed at once
	dirBatchBytes = 16 << 10 // of directory entries read at once
)

const (
	hintLimits  = "an artifact may have 64 GiB and 200,000 files and directories: leave out what the app does not need, or split the app"
	hintSymlink = "replace the link with a copy of its target, or leave it out"
)

// walker lists a tree and notes what its files have that an artifact does not carry.
type walker struct {
	root *os.Root
	skip func(name string) bool // or nil; called by one at a time
	lost *losses

	version func(inode uint64, ctime int64) uint64 // or nil; see Incremental

	top      *os.File // the root's directory
	maxFiles int

	mu     sync.Mutex // of all below, and calls of skip
	files  []starling.File
	bytes  int64
	newest time.Time // change of a regular file

	versions map[string]uint64 // by path, where known
}

// walk lists the tree in manifest order: the byte order of whole paths, in which
// "a-b" comes before "a/b". It refuses what no artifact may hold.
func (w *walker) walk(ctx context.Context, maxFiles int) (_ []starling.File, err error) {
	if w.top, err = w.root.Open("."); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, w.top.Close()) }()
	if w.lost, err = newLosses(w.top); err != nil {
		return nil, err
	}
	w.maxFiles = maxFiles
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(walkWorkers)
	g.Go(func() error { return w.below(ctx, g, ".") })
	if err := g.Wait(); err != nil {
		return nil, err
	}
	slices.SortFunc(w.files, func(a, b starling.File) int { return cmp.Compare(a.Path, b.Path) })
	return w.files, nil
}

// below lists what is below a directory. It leaves those in it to other goroutines, as far as there may be more.
func (w *walker) below(ctx context.Context, g *errgroup.Group, dir string) error {
	dirs, err := w.list(ctx, dir)
	if err != nil {
		return err
	}
	for _, name := range dirs {
		if g.TryGo(func() error { return w.below(ctx, g, name) }) {
			continue
		}
		if err := w.below(ctx, g, name); err != nil {
			return err
		}
	}
	return nil
}

// list takes in the entries of a directory, and returns the directories among them.
func (w *walker) list(ctx context.Context, dir string) (dirs []string, err error) {
	fd, err := openDir(w.root, w.top, dir, unix.O_RDONLY)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, unix.Close(fd)) }()
	prefix := dir + "/"
	if dir == "." {
		prefix = ""
	} else {
		w.lost.lookAtFile(fd, dir)
	}
	var buf [dirBatchBytes]byte
	for {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		n := 0
		err := fsutil.IgnoringEINTR(func() (err error) {
			n, err = unix.ReadDirent(fd, buf[:])
			return err
		})
		if err != nil {
			return nil, &fs.PathError{Op: "readdir", Path: dir, Err: err}
		}
		if n == 0 {
			return dirs, nil
		}
		_, _, names := unix.ParseDirent(buf[:n], -1, nil)
		found, err := w.entries(fd, prefix, names)
		if err != nil {
			return nil, err
		}
		for i := range found {
			if found[i].Kind == starling.KindDir {
				dirs = append(dirs, found[i].Path)
			}
		}
	}
}

// entries takes in entries of the open directory dir, and returns those that are not to be skipped.
func (w *walker) entries(dir int, prefix string, names []string) ([]starling.File, error) {
	found := make([]starling.File, 0, len(names))
	bytes, newest := int64(0), time.Time{}
	for _, base := range names {
		if w.skips(prefix + base) {
			continue
		}
		f, changed, err := w.entry(dir, prefix+base, base)
		if err != nil {
			return nil, err
		}
		if bytes += f.Size; changed.After(newest) {
			newest = changed
		}
		found = append(found, f)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.files, w.bytes = append(w.files, found...), w.bytes+bytes
	if newest.After(w.newest) {
		w.newest = newest
	}
	if len(w.files) > w.maxFiles {
		return nil, starling.WithHint("artifact", hintLimits, "more than %d files and directories", w.maxFiles)
	}
	if w.bytes > starling.MaxArtifactBytes {
		return nil, starling.WithHint("artifact", hintLimits, "larger than %d bytes", int64(starling.MaxArtifactBytes))
	}
	return found, nil
}

func (w *walker) skips(name string) bool {
	if w.skip == nil {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.skip(name)
}

// entry returns the entry base of the open directory dir, name in the tree, and for a regular file when it was changed.
func (w *walker) entry(dir int, name, base string) (f starling.File, changed time.Time, err error) {
	f.Path = name
	if !utf8.ValidString(name) { // JSON would change it
		return f, changed, starling.WithHint("artifact", "rename it, or leave it out", "%+.200q: the name is not valid UTF-8", name)
	}
	if err := starling.CheckPath(name); err != nil {
		return f, changed, err
	}
	var st unix.Stat_t
	err = fsutil.IgnoringEINTR(func() error { return unix.Fstatat(dir, base, &st, unix.AT_SYMLINK_NOFOLLOW) })
	if err != nil {
		return f, changed, &fs.PathError{Op: "lstat", Path: name, Err: err}
	}
	f.Mode = st.Mode & 0o777 // without setuid, setgid and sticky
	switch st.Mode & unix.S_IFMT {
	case unix.S_IFREG:
		f.Kind, f.Size, changed = starling.KindFile, st.Size, time.Unix(st.Mtim.Unix())
		w.noteVersion(name, &st)
	case unix.S_IFDIR:
		f.Kind = starling.KindDir
	case unix.S_IFLNK:
		f.Kind, f.Mode = starling.KindSymlink, 0o777 // what Linux says of every link
		f.Link, err = link(w.root, name)
	default:
		return f, changed, starling.WithHint("artifact", "remove it, or leave it out", "%.200q is a %s: only files, directories and symlinks can be deployed", name, describe(st.Mode))
	}
	w.lost.look(dir, name, base, &st)
	return f, changed, err
}

func (w *walker) noteVersion(name string, st *unix.Stat_t) {
	if w.version == nil {
		return
	}
	if v := w.version(st.Ino, st.Ctim.Nano()); v != 0 {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.versions[name] = v
	}
}

// link returns a symlink's target if it stays in the tree: by its text, and also
// where it leads through other links.
func link(root *os.Root, name string) (string, error) {
	target, err := root.Readlink(name)
	if err != nil {
		return "", err
	}
	if !utf8.ValidString(target) {
		return "", starling.WithHint("artifact", hintSymlink, "symlink %.200q: its target is not valid UTF-8", name)
	}
	if err := starling.CheckLink(name, target); err != nil {
		return "", err
	}
	// A target that does not exist or loops is the app's affair; the kernel then
	// says so with an errno. Only os.Root's own refusal is not one.
	var errno syscall.Errno
	if _, err := root.Stat(name); err != nil && !errors.As(err, &errno) {
		return "", starling.WithHint("artifact", hintSymlink, "symlink %.200q leads outside the tree: %v", name, err)
	}
	return target, nil
}

func describe(mode uint32) string {
	switch mode & unix.S_IFMT {
	case unix.S_IFBLK, unix.S_IFCHR:
		return "device"
	case unix.S_IFSOCK:
		return "socket"
	case unix.S_IFIFO:
		return "named pipe"
	default:
		return "file of unknown kind"
	}
}
