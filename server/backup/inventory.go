package backup

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"unique"

	"github.com/starlingdeploy/starling/objectstore/layout"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// inventory describes the objects in the directory, apart from committed garbage.
type inventory struct {
	chunks    map[starling.Digest][]uint64   // the tags of each chunk's copies
	indexes   map[layout.Ref]refList         // empty: unreadable
	complete  map[starling.Digest]layout.Ref // by artifact: an index whose chunks all exist
	snapshots map[layout.Snapshot]*snapshot
	damaged   map[layout.Ref]bool // chunks that failed verification; they are not in chunks
}

// refList is interned, because successive releases and snapshots share most of their entries.
type refList []unique.Handle[layout.Ref]

func intern(refs []layout.Ref) refList {
	list := make(refList, len(refs))
	for i, r := range refs {
		list[i] = unique.Make(r)
	}
	return list
}

type snapshot struct {
	written bool    // false: only its pins exist so far
	pins    refList // nil: unreadable
}

func newInventory() inventory {
	return inventory{
		chunks: map[starling.Digest][]uint64{}, indexes: map[layout.Ref]refList{},
		complete: map[starling.Digest]layout.Ref{}, snapshots: map[layout.Snapshot]*snapshot{}, damaged: map[layout.Ref]bool{},
	}
}

func (v *inventory) has(artifact starling.Digest) bool {
	_, ok := v.complete[artifact]
	return ok
}

func (v *inventory) addChunk(r layout.Ref) { v.chunks[r.Digest] = append(v.chunks[r.Digest], r.Tag) }

// addIndex must follow addChunk for its chunks.
func (v *inventory) addIndex(index layout.Ref, refs []layout.Ref) {
	v.indexes[index] = intern(refs)
	absent := func(r layout.Ref) bool { return !slices.Contains(v.chunks[r.Digest], r.Tag) }
	if len(refs) > 0 && !slices.ContainsFunc(refs, absent) {
		v.complete[index.Digest] = index
	}
}

// markDamaged causes the artifacts that use an object to be uploaded again. The object becomes garbage only after that,
// because the fault may have been in the read.
func (v *inventory) markDamaged(r layout.Ref) {
	handle := unique.Make(r)
	maps.DeleteFunc(v.complete, func(_ starling.Digest, index layout.Ref) bool {
		return index == r || slices.Contains(v.indexes[index], handle)
	})
	if r.Kind == layout.Chunk {
		v.remove(r)
		v.damaged[r] = true
	}
}

func (v *inventory) remove(r layout.Ref) {
	delete(v.damaged, r)
	if r.Kind == layout.Index {
		delete(v.indexes, r)
		if v.complete[r.Digest] == r {
			delete(v.complete, r.Digest)
		}
		return
	}
	v.chunks[r.Digest] = slices.DeleteFunc(v.chunks[r.Digest], func(tag uint64) bool { return tag == r.Tag })
	if len(v.chunks[r.Digest]) == 0 {
		delete(v.chunks, r.Digest)
	}
}

func (v *inventory) newestFirst() []layout.Snapshot {
	return slices.SortedFunc(maps.Keys(v.snapshots), func(a, b layout.Snapshot) int { return cmp.Compare(b.Sequence, a.Sequence) })
}

// lastSnapshot returns the newest snapshot that is stored with its base.
func (v *inventory) lastSnapshot() (layout.Snapshot, bool) {
	for _, s := range v.newestFirst() {
		if _, hasBase := v.fullOf(s); hasBase && v.snapshots[s].written {
			return s, true
		}
	}
	return layout.Snapshot{}, false
}

// fullOf returns a full snapshot itself, or the base of a differential one, if that is stored.
func (v *inventory) fullOf(s layout.Snapshot) (layout.Snapshot, bool) {
	for full, info := range v.snapshots {
		if full.Sequence == cmp.Or(s.Base, s.Sequence) {
			return full, info.written
		}
	}
	return layout.Snapshot{}, false
}

// expired returns everything older than the newest keep full snapshots, and the differential ones that have
// differentialsKept successors with the same key. The last ones with an earlier key stay, because the offline folder may
// lack the new key. Newer pins without a snapshot stay, because its upload may yet complete.
// With eachKey, so does the newest full snapshot of every key, however old.
func (v *inventory) expired(keep int, eachKey bool) (old []layout.Snapshot) {
	successors, hasFull := map[string]int{}, map[string]bool{}
	for _, s := range v.newestFirst() {
		lastOfKey := eachKey && !hasFull[s.KeyID]
		switch {
		case keep <= 0 && !lastOfKey, s.Base != 0 && successors[s.KeyID] >= differentialsKept:
			old = append(old, s)
		case v.snapshots[s].written:
			if successors[s.KeyID]++; s.Base == 0 {
				hasFull[s.KeyID] = true
				keep--
			}
		}
	}
	return old
}

// garbage returns what is needed neither by the wanted artifacts, nor by a snapshot, nor by an unfinished upload.
// Indexes come first, so any prefix of the result can be deleted.
func (v *inventory) garbage(wants []want, uploading map[starling.Digest]bool) (refs []layout.Ref) {
	needed := map[starling.Digest]bool{}
	for _, w := range wants {
		needed[w.digest] = true
	}
	for _, s := range v.snapshots {
		if s.pins == nil { // it may need anything until it expires
			return nil
		}
		for _, pin := range s.pins {
			needed[pin.Value().Digest] = true
		}
	}
	used, usedKnown := map[layout.Ref]bool{}, true
	for index, list := range v.indexes {
		if best, ok := v.complete[index.Digest]; !needed[index.Digest] || ok && best != index {
			refs = append(refs, index)
			continue
		}
		usedKnown = usedKnown && len(list) > 0
		for _, r := range list {
			used[r.Value()] = true
		}
	}
	for digest, tags := range v.chunks {
		for _, tag := range tags {
			if r := (layout.Ref{Kind: layout.Chunk, Digest: digest, Tag: tag}); usedKnown && !used[r] && !uploading[digest] {
				refs = append(refs, r)
			}
		}
	}
	for r := range v.damaged {
		if usedKnown && !used[r] {
			refs = append(refs, r)
		}
	}
	slices.SortFunc(refs, func(a, b layout.Ref) int {
		return cmp.Or(cmp.Compare(b.Kind, a.Kind), bytes.Compare(a.Digest[:], b.Digest[:]), cmp.Compare(a.Tag, b.Tag))
	})
	return refs
}
