// Package basestore keeps uploaded chunks on the local disk, as patch bases for the next upload.
//
// The store is a directory with one file for each chunk, named by its digest. A file's modification time is its last use.
// Files appear by rename and are verified when read, so processes share a directory without locks and nothing is flushed.
package basestore

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	tempPrefix = "partial-"
	blockBytes = 4096 // the least that a file counts for, which bounds the number of files
	trimShare  = 8    // Put trims each time it has written 1/trimShare of the limit
)

// Store is a cache of chunks, safe for concurrent use. A nil Store is valid and keeps nothing.
type Store struct {
	dir        string
	limitBytes int64
	written    atomic.Int64 // bytes since the last Trim
}

// Open creates dir if necessary and makes it private to its owner.
func Open(dir string, limitBytes int64) (*Store, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	if err := os.Chmod(dir, 0o700); err != nil {
		return nil, err
	}
	return &Store{dir: dir, limitBytes: limitBytes}, nil
}

func (s *Store) path(d starling.Digest) string { return filepath.Join(s.dir, d.Hex()) }

// LimitBytes returns the most that the store keeps.
func (s *Store) LimitBytes() int64 {
	if s == nil {
		return 0
	}
	return s.limitBytes
}

// Has reports whether the chunk is present, without verifying it.
func (s *Store) Has(d starling.Digest) bool {
	if s == nil {
		return false
	}
	_, err := os.Stat(s.path(d))
	return err == nil
}

// Get returns a verified chunk, or fs.ErrNotExist. A damaged chunk is an error and is removed.
// Reading does not count as use: a chunk that is read as a base is being replaced.
func (s *Store) Get(d starling.Digest) ([]byte, error) {
	if s == nil {
		return nil, fs.ErrNotExist
	}
	f, err := os.Open(s.path(d))
	if err != nil {
		return nil, err
	}
	data, err := readChunk(f)
	if err := errors.Join(err, f.Close()); err != nil {
		return nil, err
	}
	if starling.DigestOf(data) != d {
		return nil, errors.Join(fmt.Errorf("%s is damaged", s.path(d)), remove(s.path(d)))
	}
	return data, nil
}

func readChunk(f *os.File) ([]byte, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	data := make([]byte, min(info.Size(), starling.MaxChunkBytes))
	_, err = io.ReadFull(f, data)
	return data, err
}

// Put stores data, whose digest is d, or marks it as used if it is present.
// Until the next Trim, each writing process may exceed the limit by an eighth.
func (s *Store) Put(d starling.Digest, data []byte) error {
	size := max(int64(len(data)), blockBytes)
	if s == nil || size > s.limitBytes {
		return nil
	}
	if now := time.Now(); os.Chtimes(s.path(d), now, now) == nil {
		return nil
	}
	f, err := os.CreateTemp(s.dir, tempPrefix)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err = errors.Join(err, f.Close()); err == nil {
		err = os.Rename(f.Name(), s.path(d))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // a concurrent Trim may evict the temporary file
		return errors.Join(err, remove(f.Name()))
	}
	if s.written.Add(size) > s.limitBytes/trimShare {
		return s.Trim()
	}
	return nil
}

// Trim removes the least recently used chunks until the store is within its limit. Call it after an upload.
func (s *Store) Trim() error {
	if s == nil {
		return nil
	}
	s.written.Store(0)
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return err
	}
	var files []fs.FileInfo
	for _, e := range entries {
		if !ownsName(e.Name()) {
			continue
		}
		if info, err := e.Info(); err == nil {
			files = append(files, info)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	slices.SortFunc(files, func(a, b fs.FileInfo) int { return b.ModTime().Compare(a.ModTime()) })
	var total int64
	for _, f := range files {
		if total += max(f.Size(), blockBytes); total > s.limitBytes {
			if err := remove(filepath.Join(s.dir, f.Name())); err != nil {
				return err
			}
		}
	}
	return nil
}

// ownsName reports whether a Store could have created a file of this name.
func ownsName(name string) bool {
	_, err := starling.ParseDigest("sha256:" + name)
	return err == nil || strings.HasPrefix(name, tempPrefix)
}

func remove(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
