// Package unarchive extracts a tar, tar.gz, tar.zst or zip archive into the folder that a push then packs.
//
// It reads the archive twice. The first pass (plan.go) checks names and limits before anything is written. The second
// (write.go) writes through an os.Root, and creates symlinks last. Their targets are left for packing to check, after
// its exclusions. tar.go and zip.go read the formats.
package unarchive

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/starlingdeploy/starling/internal/host/stableread"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// entry is a member of an archive.
type entry struct {
	name     string
	mode     fs.FileMode
	size     int64
	modified int64  // Unix seconds
	link     string // the target of a symlink or a hard link
	hardLink bool
}

// format reads an archive. Both methods visit the same entries in the same order.
type format interface {
	list(visit func(entry) error) error
	// read also verifies the archive. visit must consume the content.
	read(visit func(entry, io.Reader) error) error
}

// Extract creates dir with the content of an archive. The caller calls Remove, also after an error.
// An unacceptable archive gives a *starling.FieldError, and one that is being written stableread.ErrChanged.
func Extract(ctx context.Context, archive, dir string) error {
	f, err := os.Open(archive)
	if err != nil {
		return err
	}
	defer f.Close()
	guard, err := stableread.Begin(int(f.Fd()))
	if err != nil {
		return err
	}
	if err = extract(ctx, f, dir); err == nil || ctx.Err() != nil {
		return ctx.Err()
	}
	if touched, statErr := guard.Touched(); statErr == nil && touched {
		return stableread.ErrChanged
	}
	return err
}

func extract(ctx context.Context, f *os.File, dir string) error {
	archive, err := detect(ctx, f)
	if err != nil {
		return err
	}
	p := newPlan()
	if err := archive.list(p.add); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	return p.write(ctx, root, archive)
}

// detect recognizes the format by content. It tries tar first, because a tar that ends with a zip is also a valid zip.
func detect(ctx context.Context, f *os.File) (format, error) {
	head := make([]byte, blockBytes)
	n, err := f.ReadAt(head, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if decompress := tarDecompressor(head[:n]); decompress != nil {
		return tarFile{ctx, f, decompress}, nil
	}
	return openZip(f, head[:n])
}

// Remove is os.RemoveAll for a tree that may have read-only directories.
func Remove(dir string) error {
	if err := os.RemoveAll(dir); !errors.Is(err, fs.ErrPermission) {
		return err
	}
	err := filepath.WalkDir(dir, func(name string, e fs.DirEntry, err error) error {
		if err != nil || !e.IsDir() {
			return err
		}
		return os.Chmod(name, 0o700)
	})
	return errors.Join(err, os.RemoveAll(dir))
}

func refuse(hint, format string, args ...any) error {
	return starling.WithHint("archive", hint, format, args...)
}

func damaged(err error) error {
	return refuse("create or download it again, and check that this has finished", "is damaged or truncated: %v", err)
}

func unknownFormat() error {
	return refuse("extract it and push the folder, or store it as it is with --file", "is not a tar, tar.gz, tar.zst or zip file")
}
