package rpc

import (
	"bytes"
	"cmp"
	"reflect"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// listOrder says how the items of a patched list are sorted, and whether one is unchanged.
type listOrder[T any] struct {
	compare func(a, b *T) int
	equal   func(a, b *T) bool
}

var (
	wantOrder   = listOrder[Want]{(*Want).Compare, (*Want).Equal}
	holdOrder   = listOrder[CacheHold]{(*CacheHold).Compare, (*CacheHold).Equal}
	digestOrder = listOrder[starling.Digest]{compareDigests, func(a, b *starling.Digest) bool { return *a == *b }}
)

func compareDigests(a, b *starling.Digest) int { return bytes.Compare(a[:], b[:]) }

// Compare puts the most urgent want first, and then sorts by artifact.
func (w *Want) Compare(o *Want) int {
	return cmp.Or(cmp.Compare(o.Priority, w.Priority), compareDigests(&w.Artifact, &o.Artifact))
}

// Equal reports whether all fields are equal.
func (w *Want) Equal(o *Want) bool {
	return w.Compare(o) == 0 && w.Deadline.Equal(o.Deadline) && w.Base == o.Base && w.Build == o.Build && w.Deployment == o.Deployment &&
		sameItems(w.Sources, o.Sources)
}

// Compare sorts by artifact.
func (h *CacheHold) Compare(o *CacheHold) int { return compareDigests(&h.Artifact, &o.Artifact) }

// Equal reports whether all fields are equal.
func (h *CacheHold) Equal(o *CacheHold) bool {
	return h.Artifact == o.Artifact && h.ChunksDone == o.ChunksDone && h.ChunksTotal == o.ChunksTotal && h.Complete == o.Complete &&
		h.WANBytes == o.WANBytes && h.OutBytes == o.OutBytes && h.Problem == o.Problem && h.RefillFailed == o.RefillFailed &&
		sameItems(h.Caches, o.Caches) && sameItems(h.Substitutes, o.Substitutes)
}

// sameItems is fast for slices that share their items.
func sameItems[T any](a, b []T) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0] || reflect.DeepEqual(a, b))
}

// Each want repeats the caches of up to ten regions, which would be most of a long list. A cache that sends the
// parameter sharedCaches gets them once.
const sharedCaches = "shared_caches"

// shareCaches moves the sources' caches into r.Caches.
func (r *WantsResponse) shareCaches() {
	r.Caches = map[string][]starling.Node{}
	r.editSources(func(s *Source) {
		if r.Caches[s.Region] == nil {
			r.Caches[s.Region] = s.Caches
		}
		if sameItems(r.Caches[s.Region], s.Caches) {
			s.Caches = nil
		}
	})
}

// restoreCaches undoes shareCaches.
func (r *WantsResponse) restoreCaches() {
	r.editSources(func(s *Source) {
		if s.Caches == nil {
			s.Caches = r.Caches[s.Region]
		}
	})
}

// editSources edits copies of the sources in the list and in its patch.
func (r *WantsResponse) editSources(edit func(*Source)) {
	edited := func(wants []Want) []Want {
		wants = slices.Clone(wants)
		for i := range wants {
			wants[i].Sources = slices.Clone(wants[i].Sources)
			for j := range wants[i].Sources {
				edit(&wants[i].Sources[j])
			}
		}
		return wants
	}
	if r.Wants.Wants = edited(r.Wants.Wants); r.Patch != nil {
		for i := range r.Patch.Edits {
			r.Patch.Edits[i].Add = edited(r.Patch.Edits[i].Add)
		}
	}
}
