package blobcache

import (
	"container/list"
	"context"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// key names a blob: a chunk by its digest, or the envelope of an artifact.
type key struct {
	digest   starling.Digest
	manifest bool
}

// blob is what an index knows of one blob.
type blob struct {
	key      key
	bytes    int64         // that it takes
	content  int           // of a chunk that is kept as a frame: how long it is itself; 0: it is as it is
	verified bool          // matched its digest in this process, and had this sum then:
	sum      uint32        // CRC-32C, which costs a tenth of the digest
	durable  bool          // survives a crash
	touched  time.Time     // last use as noted on disk
	promised time.Time     // when an uploader last sent it, or was told that it is here
	released bool          // was pinned or demoted, and no uploader has asked for it since
	elem     *list.Element // in lru; nil while pinned
}

// index knows what a store holds, in which order it was used, and what is pinned.
// Both stores keep theirs in it; it does no I/O.
type index struct {
	maxBytes int64

	mu            sync.Mutex
	blobs         map[key]*blob
	lru           list.List // unpinned blobs, last used first
	usedBytes     int64
	pinnedBytes   int64 // of those used
	reservedBytes int64 // of puts under way
	lost          uint64
	pinsUnknown   bool        // see DiskStore.SuspendEviction
	manifestAt    time.Time   // when a manifest was last stored, which ends an upload
	pinned        map[key]int // how many artifacts pin it
	owners        map[starling.Digest][]starling.Digest
	waiting       map[key]*arrival
}

// arrival is shared by those that wait for one blob.
type arrival struct {
	here    chan struct{} // closed when the blob is held
	waiters int
}

func newIndex(maxBytes int64) *index {
	return &index{
		maxBytes: maxBytes,
		blobs:    map[key]*blob{},
		pinned:   map[key]int{},
		owners:   map[starling.Digest][]starling.Digest{},
		waiting:  map[key]*arrival{},
	}
}

// get returns a copy of what is known of k and counts it as used now.
func (x *index) get(k key) (blob, bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	b := x.blobs[k]
	if b == nil {
		return blob{}, false
	}
	if b.elem != nil {
		x.lru.MoveToFront(b.elem)
	}
	return *b, true
}

// peek is get without counting as a use.
func (x *index) peek(k key) (b blob, ok bool) {
	x.note(k, func(held *blob) { b, ok = *held, true })
	return b, ok
}

// note changes what is known of k, if it is still held.
func (x *index) note(k key, change func(*blob)) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if b := x.blobs[k]; b != nil {
		change(b)
	}
}

// reserve makes room for bytes: it forgets the victims it returns, which the caller
// deletes. The caller ends with insert or unreserve. False: there is no room.
func (x *index) reserve(bytes int64) (victims []blob, ok bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	free := x.maxBytes - x.usedBytes - x.reservedBytes
	if x.pinsUnknown {
		free = bytes
	}
	evictable := free
	for e := x.lru.Back(); e != nil && evictable < bytes; e = e.Prev() {
		evictable += e.Value.(*blob).bytes
	}
	if evictable < bytes {
		return nil, false
	}
	for free < bytes {
		b := x.lru.Back().Value.(*blob)
		free += b.bytes
		x.drop(b)
		victims = append(victims, *b)
	}
	x.reservedBytes += bytes
	return victims, true
}

func (x *index) unreserve(bytes int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.reservedBytes -= bytes
}

// insert records a blob, in place of one of the same key, and wakes those who wait for it.
func (x *index) insert(b blob) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if old := x.blobs[b.key]; old != nil {
		x.drop(old)
	}
	n := &b
	if x.pinned[b.key] == 0 {
		n.elem = x.lru.PushFront(n)
	} else {
		x.pinnedBytes += b.bytes
	}
	x.blobs[b.key] = n
	x.usedBytes += b.bytes
	if b.key.manifest {
		x.manifestAt = b.touched
	}
	if a := x.waiting[b.key]; a != nil {
		close(a.here)
		delete(x.waiting, b.key)
	}
}

// lose forgets a blob that turned out to be gone or damaged.
func (x *index) lose(k key) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if b := x.blobs[k]; b != nil {
		x.drop(b)
		x.lost++
	}
}

func (x *index) drop(b *blob) {
	if b.elem != nil {
		x.lru.Remove(b.elem)
		b.elem = nil
	} else {
		x.pinnedBytes -= b.bytes
	}
	delete(x.blobs, b.key)
	x.usedBytes -= b.bytes
}

// pin implements Store.Pin.
func (x *index) pin(artifact starling.Digest, chunks []starling.Digest) {
	x.mu.Lock()
	defer x.mu.Unlock()
	old, had := x.owners[artifact]
	if chunks == nil {
		delete(x.owners, artifact)
	} else {
		x.owners[artifact] = chunks
		x.pinKey(key{artifact, true})
		for _, d := range chunks {
			x.pinKey(key{d, false})
		}
	}
	if had { // after the new ones, so that what stays pinned never moves
		x.unpinKey(key{artifact, true})
		for _, d := range old {
			x.unpinKey(key{d, false})
		}
	}
}

func (x *index) pinKey(k key) {
	x.pinned[k]++
	if b := x.blobs[k]; b != nil && b.elem != nil {
		x.lru.Remove(b.elem)
		b.elem = nil
		x.pinnedBytes += b.bytes
	}
}

func (x *index) unpinKey(k key) {
	if x.pinned[k]--; x.pinned[k] > 0 {
		return
	}
	delete(x.pinned, k)
	if b := x.blobs[k]; b != nil {
		b.elem, b.released = x.lru.PushFront(b), true
		x.pinnedBytes -= b.bytes
	}
}

// wait implements Source.Wait and Source.WaitManifest.
func (x *index) wait(ctx context.Context, k key) error {
	x.mu.Lock()
	if x.blobs[k] != nil {
		x.mu.Unlock()
		return nil
	}
	a := x.waiting[k]
	if a == nil {
		a = &arrival{here: make(chan struct{})}
		x.waiting[k] = a
	}
	a.waiters++
	x.mu.Unlock()

	var err error
	select {
	case <-a.here:
	case <-ctx.Done():
		err = ctx.Err()
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if a.waiters--; a.waiters == 0 && x.waiting[k] == a {
		delete(x.waiting, k)
	}
	return err
}

func (x *index) usage() Usage {
	x.mu.Lock()
	defer x.mu.Unlock()
	return Usage{UsedBytes: x.usedBytes, PinnedBytes: x.pinnedBytes, MaxBytes: x.maxBytes, Blobs: len(x.blobs), Lost: x.lost}
}
