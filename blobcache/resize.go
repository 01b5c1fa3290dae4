package blobcache

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// CheckMaxBytes refuses a size that is too small for a store.
func CheckMaxBytes(maxBytes int64) error {
	if maxBytes < starling.MaxChunkBytes {
		return starling.Invalidf("cache.max_bytes", "%d: want at least %d", maxBytes, starling.MaxChunkBytes)
	}
	return nil
}

// Resize gives the store another size, and deletes what no longer fits, the least recently used first. What is pinned stays, even
// above that size: the store is full then.
func (s *DiskStore) Resize(maxBytes int64) error {
	for {
		if more, err := s.shrinkByOne(maxBytes); err != nil || !more {
			return err
		}
	}
}

// shrinkByOne deletes one blob at most, so that those which arrive meanwhile wait for no more than that.
func (s *DiskStore) shrinkByOne(maxBytes int64) (more bool, err error) {
	s.placing.Lock()
	defer s.placing.Unlock()
	victim, more := s.index.shrinkByOne(maxBytes)
	if !more {
		return false, nil
	}
	if err := os.Remove(s.path(victim)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, fmt.Errorf("evict: %w", err)
	}
	return true, nil
}

// shrinkByOne forgets a blob, which the caller deletes, or takes the new size if none has to go or none may.
func (x *index) shrinkByOne(maxBytes int64) (blob, bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.usedBytes+x.reservedBytes <= maxBytes || x.lru.Len() == 0 {
		x.maxBytes = maxBytes
		return blob{}, false
	}
	b := x.lru.Back().Value.(*blob)
	x.drop(b)
	return *b, true
}
