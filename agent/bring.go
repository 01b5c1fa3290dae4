package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/internal/base/bufpool"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// bringing holds what is needed to fetch chunks of rel from addr. If addr lacks a chunk, it may hold the request for up to wait.
type bringing struct {
	rel     *release
	older   *older // nil: none
	from    blobs
	addr    string
	wait    time.Duration
	order   int // swarm.Place.Order if addr is this machine's parent in a tree, or else 0
	patcher *blobcache.Patcher
	buffers []*[]byte // of the current chunk
}

// brought is the result of fetching one chunk.
type brought struct {
	places []int // the indexes in the manifest at which the chunk was written
	moved  int64 // bytes that came over the network
	reused int64 // bytes of the chunk that a patch took from older chunks
	remote bool  // an error is the other side's or the network's
	unkept error // why the compressed form was not kept, so that peers get a larger one
}

func (b *bringing) buffer(n int) []byte {
	b.buffers = append(b.buffers, bufpool.Get(n))
	return *b.buffers[len(b.buffers)-1]
}

func (b *bringing) freeBuffers() {
	for _, buf := range b.buffers {
		bufpool.Put(buf)
	}
	b.buffers = nil
}

// errBaseLost says that a patch cannot be applied, because this machine's disk has lost an older chunk.
var errBaseLost = errors.New("a base of the patch is lost")

// bring fetches and writes chunks, as patches against older ones where those are smaller. It calls done once for each.
func (b *bringing) bring(ctx context.Context, chunks []*chunkFetch, done func(*chunkFetch, brought, error)) {
	var again []*chunkFetch // only after the run: its unread answers would block another request to the same source
	wasted := map[*chunkFetch]int64{}
	b.request(ctx, chunks, b.older, func(c *chunkFetch, got brought, err error) {
		if errors.Is(err, errBaseLost) {
			again, wasted[c] = append(again, c), got.moved
		} else {
			done(c, got, err)
		}
	})
	b.request(ctx, again, nil, func(c *chunkFetch, got brought, err error) {
		got.moved += wasted[c]
		done(c, got, err)
	})
}

// request is one attempt of bring. bases may be nil.
func (b *bringing) request(ctx context.Context, chunks []*chunkFetch, bases *older, done func(*chunkFetch, brought, error)) {
	run := make([]blobcache.Wanted, len(chunks))
	for i, c := range chunks {
		run[i].Bases = bases.bases(c.request.Chunk)
		run[i].Fetch = blobcache.Fetch{
			Digest: b.rel.manifest.Chunks[c.request.Chunk].Digest, Artifact: b.rel.artifact, Wait: b.wait,
			Memory: b.buffer, Progress: &c.progress, Answered: &c.answered,
		}
	}
	each := func(i int, patch blobcache.Patch, err error) {
		c, got := chunks[i], brought{remote: true}
		if c.received = time.Now(); err == nil {
			got, err = b.place(ctx, c.request.Chunk, patch)
		}
		b.freeBuffers()
		done(c, got, err)
	}
	if b.order > 0 && len(run) > 0 {
		b.from.FetchStripe(ctx, b.addr, b.order, run, each)
		return
	}
	for i, w := range run {
		patch, err := b.from.FetchPatch(ctx, b.addr, w.Fetch, w.Bases, nil)
		each(i, patch, err)
	}
}

// place verifies the answer for chunk i, and writes the chunk wherever it belongs.
func (b *bringing) place(ctx context.Context, i int, patch blobcache.Patch) (got brought, err error) {
	c := b.rel.manifest.Chunks[i]
	got.remote = true
	got.moved = int64(len(patch.Data))
	var whole []byte
	if patch.Frame || len(patch.Bases) > 0 {
		whole = b.buffer(c.Size)
	}
	data, sound, err := b.patcher.Apply(ctx, b.older.read, c, patch, whole)
	if err != nil && !sound {
		return got, errors.Join(errBaseLost, err)
	}
	if err != nil {
		return got, err
	}
	if len(data) != c.Size {
		return got, fmt.Errorf("chunk %s: got %d bytes, want %d: %w", c.Digest.Short(), len(data), c.Size, starling.ErrCorrupt)
	}
	for _, p := range b.rel.places(i) { // WriteChunk checks data, before anything is written
		if err := b.rel.tree.WriteChunk(p, data); err != nil {
			got.remote = errors.Is(err, starling.ErrCorrupt)
			return got, err
		}
		got.places = append(got.places, p)
	}
	switch {
	case len(patch.Bases) > 0:
		got.reused = int64(max(0, c.Size-patch.ContentBytes()))
		b.patcher.Remember(c.Digest, patch)
	case patch.Frame:
		got.unkept = b.rel.frames.keep(c.Digest, patch.Data)
	}
	return got, nil
}
