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

// Resize changes the store's capacity, and evicts the least recently used blobs that no longer fit. Pinned blobs stay
// even if they exceed the capacity, in which case the store is full.
func (s *DiskStore) Resize(maxBytes int64) error {
	for {
		if more, err := s.shrinkByOne(maxBytes); err != nil || !more {
			return err
		}
	}
}

// shrinkByOne evicts at most one blob, so that concurrent puts wait for only one deletion.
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

// shrinkByOne removes one blob from the index, for the caller to delete. Once no eviction is needed or possible, it
// applies maxBytes and returns false.
func (x *index) shrinkByOne(maxBytes int64) (blob, bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.usedBytes+x.reservedBytes <= maxBytes || x.lru.Len() == 0 || x.pinsUnknown {
		x.maxBytes = maxBytes
		return blob{}, false
	}
	b := x.lru.Back().Value.(*blob)
	x.drop(b)
	return *b, true
}
