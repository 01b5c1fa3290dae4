package buildcache

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/host/fsutil"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const downloads = 4 // concurrent packs, so that downloading overlaps with writing

// Source is where packs are read.
type Source interface {
	// Chunk reads a chunk into buf, or into a larger one if buf is too short.
	Chunk(ctx context.Context, d starling.Digest, buf []byte) ([]byte, error)
}

// Restore creates dir and writes a saved cache into it. After an error dir must be discarded, because tools would treat
// partial directories as complete.
func Restore(ctx context.Context, dir string, l *Listing, from Source) error {
	if err := restore(ctx, dir, l, from); err != nil {
		return fmt.Errorf("restore cache: %w", err)
	}
	return nil
}

func restore(ctx context.Context, dir string, l *Listing, from Source) error {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	var links, dirs []*File
	short, long := make([][]*File, len(l.Packs)), []*File(nil) // small files by pack; files with their own packs
	r := &restorer{dir: dir, packs: l.Packs, from: from}
	for i := range l.Files {
		switch f := &l.Files[i]; {
		case f.kind() == unix.S_IFDIR:
			dirs = append(dirs, f)
			if err := os.Mkdir(r.path(f), 0o700); err != nil {
				return err
			}
		case f.kind() == unix.S_IFLNK:
			links = append(links, f)
		case !f.stored():
			if err := r.write(f, nil); err != nil {
				return err
			}
		case f.Size > sharedBytes:
			long = append(long, f)
		default:
			short[f.Pack] = append(short[f.Pack], f)
		}
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(downloads)
	for _, f := range long { // first, since each takes longer
		g.Go(func() error { return r.long(ctx, f) })
	}
	for i, files := range short {
		if len(files) > 0 {
			g.Go(func() error { return r.short(ctx, l.Packs[i], files) })
		}
	}
	if err := g.Wait(); err != nil {
		return err
	}
	// Create symlinks after the files, so that no write follows one. Finish directories last, since creating entries
	// changes their mtimes.
	for _, f := range links {
		if err := errors.Join(os.Symlink(f.Link, r.path(f)), markUnused(dir, f)); err != nil {
			return err
		}
	}
	for _, d := range slices.Backward(dirs) {
		if err := errors.Join(markUnused(dir, d), os.Chmod(r.path(d), d.perm())); err != nil {
			return err
		}
	}
	return nil
}

// restorer creates files in a new directory that no other process uses yet.
type restorer struct {
	dir   string
	packs []starling.Chunk
	from  Source
	bufs  sync.Pool // of *[]byte
}

func (r *restorer) path(f *File) string { return filepath.Join(r.dir, f.Path) }

// pack reads a pack and hands it to use.
func (r *restorer) pack(ctx context.Context, c starling.Chunk, use func(data []byte) error) error {
	if err := ctx.Err(); err != nil {
		return context.Cause(ctx)
	}
	buf, ok := r.bufs.Get().(*[]byte)
	if !ok {
		b := make([]byte, starling.MaxChunkBytes)
		buf = &b
	}
	defer r.bufs.Put(buf)
	data, err := r.from.Chunk(ctx, c.Digest, *buf)
	if err != nil {
		return err
	}
	if len(data) != c.Size {
		return fmt.Errorf("pack %s: %w: %d bytes, want %d", c.Digest.Short(), starling.ErrCorrupt, len(data), c.Size)
	}
	return use(data)
}

func (r *restorer) short(ctx context.Context, c starling.Chunk, files []*File) error {
	return r.pack(ctx, c, func(data []byte) error {
		for _, f := range files {
			if err := r.write(f, data[f.At:][:f.Size]); err != nil {
				return err
			}
		}
		return nil
	})
}

// write creates a file with its content, mode and times.
func (r *restorer) write(f *File, data []byte) error {
	w, err := r.create(f)
	if err != nil {
		return err
	}
	if err := writeAll(w, data); err != nil {
		return errors.Join(r.failed("write", f, err), unix.Close(w))
	}
	return r.finish(w, f)
}

func (r *restorer) long(ctx context.Context, f *File) error {
	w, err := r.create(f)
	if err != nil {
		return err
	}
	for _, c := range r.packs[f.Pack:][:f.packs()] {
		if err := r.pack(ctx, c, func(data []byte) error { return writeAll(w, data) }); err != nil {
			return errors.Join(r.failed("write", f, err), unix.Close(w))
		}
	}
	return r.finish(w, f)
}

// create returns the raw descriptor of a new file. There may be 100,000 files, and os.File would double the cost.
func (r *restorer) create(f *File) (fd int, err error) {
	err = fsutil.IgnoringEINTR(func() error {
		fd, err = unix.Open(r.path(f), unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0o600)
		return err
	})
	if err != nil {
		return 0, r.failed("create", f, err)
	}
	return fd, nil
}

// finish gives a written file its mode and times.
func (r *restorer) finish(fd int, f *File) error {
	err := unix.Fchmod(fd, f.Mode&0o777)
	if cerr := unix.Close(fd); err == nil {
		err = cerr
	}
	if err != nil {
		return r.failed("close", f, err)
	}
	return markUnused(r.dir, f)
}

func (r *restorer) failed(op string, f *File, err error) error {
	return &fs.PathError{Op: op, Path: f.Path, Err: err}
}

func writeAll(fd int, data []byte) error {
	for len(data) > 0 {
		n := 0
		err := fsutil.IgnoringEINTR(func() (err error) {
			n, err = unix.Write(fd, data)
			return err
		})
		if err != nil {
			return err
		}
		data = data[n:]
	}
	return nil
}
