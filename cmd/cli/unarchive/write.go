package unarchive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/host/stableread"
)

const bufferBytes = 256 << 10

// write creates the planned tree. Modes do not depend on the umask.
func (p *plan) write(ctx context.Context, root *os.Root, archive format) error {
	sorted := slices.Sorted(maps.Keys(p.tree)) // parents first
	files := map[*entry][]string{}
	for _, name := range sorted {
		if e := p.tree[name]; e.mode.IsRegular() {
			files[e] = append(files[e], name)
		} else if e.mode.IsDir() {
			if err := errors.Join(ctx.Err(), root.Mkdir(name, 0o700)); err != nil {
				return err
			}
		}
	}
	w, left := writer{ctx, root, make([]byte, bufferBytes)}, p.entries
	err := archive.read(func(e entry, content io.Reader) error {
		if len(left) == 0 || *left[0] != e {
			return stableread.ErrChanged
		}
		names := files[left[0]]
		left = left[1:]
		return w.file(names, e, content)
	})
	if err != nil {
		return err
	}
	if len(left) > 0 {
		return stableread.ErrChanged
	}
	for _, name := range slices.Backward(sorted) { // a directory may become read-only
		switch e := p.tree[name]; e.mode.Type() {
		case fs.ModeSymlink:
			err = root.Symlink(e.link, name)
		case fs.ModeDir:
			err = root.Chmod(name, searchable(e.mode))
		}
		if err := errors.Join(ctx.Err(), err); err != nil {
			return err
		}
	}
	return nil
}

// searchable lets whoever may read a directory enter it, if not even its owner could: tools on Windows store 0666 or 0.
func searchable(mode fs.FileMode) fs.FileMode {
	if mode&0o100 != 0 {
		return mode
	}
	return mode | cmp.Or(mode.Perm()|mode&0o444>>2, defaultDirMode)
}

type writer struct {
	ctx  context.Context
	root *os.Root
	buf  []byte
}

// file stores content under each of names. Without names, it only consumes it.
func (w writer) file(names []string, e entry, content io.Reader) error {
	if len(names) == 0 {
		return w.copy(nil, content)
	}
	f, err := w.root.OpenFile(names[0], os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(f.Truncate(e.size), w.copy(f, content), f.Chmod(e.mode), f.Close()); err != nil {
		return err
	}
	for _, name := range names[1:] {
		if err := w.root.Link(names[0], name); err != nil {
			return err
		}
	}
	return w.root.Chtimes(names[0], time.Time{}, time.Unix(e.modified, 0))
}

// copy leaves holes for zeros, so that sparse files need no temporary space. to may be nil.
func (w writer) copy(to *os.File, content io.Reader) error {
	for at := int64(0); w.ctx.Err() == nil; {
		n, err := content.Read(w.buf)
		if to != nil && !allZero(w.buf[:n]) {
			if _, err := to.WriteAt(w.buf[:n], at); err != nil {
				return err
			}
		}
		at += int64(n)
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return damaged(err)
		}
	}
	return w.ctx.Err()
}

func allZero(p []byte) bool { return len(p) == 0 || p[0] == 0 && bytes.Equal(p[1:], p[:len(p)-1]) }
