package objectstore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/host/fsutil"
	"github.com/starlingdeploy/starling/internal/host/mounts"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// TemporarySuffix ends the key of a file that is being written. List includes such keys, so that the writer can delete
// what a crash has left.
const TemporarySuffix = ".tmp"

// directory is a Bucket in a file system. It never creates its root, which may be absent because a disk is.
type directory struct {
	root  string
	calls chan struct{} // semaphore
}

func newDirectory(root string) *directory {
	return &directory{root: root, calls: make(chan struct{}, maxConnections)}
}

// inRoot runs f in its own goroutine, because calls to a network file system can block indefinitely.
func inRoot[T any](ctx context.Context, d *directory, limit time.Duration, f func(*os.Root) (T, error)) (none T, _ error) {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("%s did not answer in time", d.root))
	defer cancel()
	if ctx.Err() != nil {
		return none, context.Cause(ctx)
	}
	select {
	case d.calls <- struct{}{}:
	case <-ctx.Done():
		return none, context.Cause(ctx)
	}
	var result T
	done := make(chan error, 1)
	go func() {
		defer func() { <-d.calls }()
		root, err := d.open()
		if err == nil {
			result, err = f(root)
			err = errors.Join(err, root.Close())
		}
		done <- err
	}()
	select {
	case err := <-done:
		if err != nil {
			return none, err
		}
		return result, nil
	case <-ctx.Done():
		return none, context.Cause(ctx)
	}
}

func (d *directory) open() (*os.Root, error) {
	point, err := mounts.Pending(d.root)
	if err != nil {
		return nil, err
	}
	if point != "" {
		return nil, fmt.Errorf("%s is not mounted", point)
	}
	return os.OpenRoot(d.root)
}

func (d *directory) Put(ctx context.Context, key string, data []byte) error {
	_, err := inRoot(ctx, d, transferTime(int64(len(data))), func(root *os.Root) (any, error) {
		if err := d.makeDirs(root, path.Dir(key)); err != nil {
			return nil, err
		}
		temporary := fmt.Sprintf("%s.%x%s", key, rand.Uint64(), TemporarySuffix)
		f, err := root.OpenFile(temporary, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o640)
		if err != nil {
			return nil, err
		}
		_, err = f.Write(data)
		if err = errors.Join(err, f.Sync(), f.Close()); err == nil {
			err = root.Rename(temporary, key)
		}
		if err != nil {
			return nil, errors.Join(err, root.Remove(temporary))
		}
		return nil, d.syncParent(key)
	})
	return err
}

// makeDirs creates a directory and its parents durably.
func (d *directory) makeDirs(root *os.Root, dir string) error {
	if _, err := root.Stat(dir); dir == "." || !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := d.makeDirs(root, path.Dir(dir)); err != nil {
		return err
	}
	if err := root.Mkdir(dir, 0o750); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return d.syncParent(dir)
}

func (d *directory) syncParent(key string) error {
	return fsutil.SyncDir(filepath.Join(d.root, path.Dir(key)))
}

// Get ignores the caller's buffer, because an abandoned read could still write to it.
func (d *directory) Get(ctx context.Context, key string, maxBytes int, _ []byte) ([]byte, error) {
	return inRoot(ctx, d, transferTime(int64(maxBytes)), func(root *os.Root) (_ []byte, err error) {
		f, err := root.Open(key)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("read %s: %w", key, starling.ErrNotFound)
		}
		if err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, f.Close()) }()
		info, err := f.Stat()
		if err != nil {
			return nil, err
		}
		return readObject(f, info.Size(), maxBytes, nil)
	})
}

func (d *directory) List(ctx context.Context, prefix string, depth Depth) ([]string, error) {
	return inRoot(ctx, d, listWithin, func(root *os.Root) (keys []string, err error) {
		start := path.Dir(prefix)
		err = fs.WalkDir(root.FS(), start, func(key string, entry fs.DirEntry, err error) error {
			switch matches := strings.HasPrefix(key, prefix); {
			case errors.Is(err, fs.ErrNotExist):
			case err != nil || key == start:
				return err
			case len(keys) == maxListedKeys:
				return errTooManyKeys
			case entry.IsDir() && !matches:
				return fs.SkipDir
			case entry.IsDir() && depth == Shallow:
				keys = append(keys, key+"/")
				return fs.SkipDir
			case !entry.IsDir() && matches:
				keys = append(keys, key)
			}
			return ctx.Err()
		})
		return keys, err
	})
}

func (d *directory) Delete(ctx context.Context, key string) error {
	_, err := inRoot(ctx, d, requestWithin, func(root *os.Root) (any, error) {
		if err := root.Remove(key); !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		return nil, nil
	})
	return err
}
