package placement

import (
	"sync"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control/internal/artifactset"
)

// StoredBoard knows which artifacts the region's object store has. The zero value is that of a region without one.
type StoredBoard struct {
	mu      sync.Mutex
	stored  map[starling.Digest]bool
	unknown bool
	version uint64
	changed artifactset.Changes
}

// Set replaces the complete artifacts, and keeps the map. known is false until the store has been listed.
func (b *StoredBoard) Set(stored map[starling.Digest]bool, known bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, set := range []map[starling.Digest]bool{b.stored, stored} {
		for artifact := range set {
			if b.stored[artifact] != stored[artifact] {
				b.changed.Add(artifact)
			}
		}
	}
	b.stored, b.unknown = stored, !known
	b.version++
}

// Has reports whether the store has an artifact.
func (b *StoredBoard) Has(artifact starling.Digest) (stored, known bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.stored[artifact], !b.unknown
}

func (b *StoredBoard) takeChanges(into *artifactset.Changes) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.changed.MoveTo(into)
}

func (b *StoredBoard) at() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.version
}
