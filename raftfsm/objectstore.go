package raftfsm

import (
	"fmt"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// LevelObjectStore is the level of TypeStoreAdvance. Only regions with an object store use it.
const LevelObjectStore = 6

// TypeStoreAdvance replaces the StoreFence.
const TypeStoreAdvance Type = "store.advance"

const maxStoreDirectoryBytes = 256

// StoreFence orders the leaders that write to the region's directory in the object store. A restore clears it,
// because the servers that wrote the snapshot may still be using the directory.
type StoreFence struct {
	Directory string `json:"directory"`
	Sequence  uint64 `json:"sequence"`
	Garbage   uint64 `json:"garbage,omitempty"` // tag of the list of objects that may be deleted; 0: none
	UnixTime  int64  `json:"unix_time"`         // of the last change
}

// StoreAdvance is a compare-and-swap of the StoreFence.
type StoreAdvance struct {
	From StoreFence `json:"from"`
	To   StoreFence `json:"to"`
}

// StoreFence returns the fence, which is zero if the region has not used a store since its founding or restore.
func (v View) StoreFence() StoreFence { return v.meta.Store }

func (t *tx) storeAdvance(p *StoreAdvance) (Result, error) {
	if p.To.Directory == "" || len(p.To.Directory) > maxStoreDirectoryBytes || p.To.Sequence != p.From.Sequence+1 {
		return Result{}, starling.Invalidf("to", "want a directory of at most %d bytes and the next sequence number", maxStoreDirectoryBytes)
	}
	if p.From != t.meta.Store {
		return Result{}, fmt.Errorf("%w: the object store has another writer", starling.ErrConflict)
	}
	t.meta.Store = p.To
	return Result{}, nil
}
