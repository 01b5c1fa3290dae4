package blobcache

import (
	"bytes"
	"context"
	"errors"
	"sync/atomic"

	"github.com/starlingdeploy/starling/delta"
	"github.com/starlingdeploy/starling/internal/base/bufpool"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Encode returns a chunk as Region.Upload would send it: as a patch against bases, compressed, or unchanged.
// Without bases, read may be nil. The result must not be modified.
func (p *Patcher) Encode(ctx context.Context, d starling.Digest, data []byte, bases []starling.Digest, read ReadChunk) Patch {
	u := &upload{digest: d, data: data}
	defer u.done()
	if len(bases) > 0 {
		u.makePatch(ctx, p, bases, read)
	}
	if u.patch != nil {
		return *u.patch
	}
	if frame := u.whole(); frame != nil {
		return Patch{Data: bytes.Clone(frame), Frame: true}
	}
	return Patch{Data: data}
}

// PutEncoded is Put for an untrusted result of Patcher.Encode. It returns ErrNotFound if a cache cannot apply a patch;
// the caller then sends the whole chunk.
func (r *Region) PutEncoded(ctx context.Context, c starling.Chunk, p Patch) error {
	switch {
	case c.Size < 1 || c.Size > starling.MaxChunkBytes:
		return starling.Invalidf("size", "%d bytes is not between 1 and %d", c.Size, starling.MaxChunkBytes)
	case len(p.Data) == 0 || len(p.Data) > c.Size:
		return starling.Invalidf("chunk", "encoded size of %d bytes is not between 1 and %d", len(p.Data), c.Size)
	case len(p.Bases) > delta.MaxBases:
		return starling.Invalidf("bases", "%d digests exceed the limit of %d", len(p.Bases), delta.MaxBases)
	case len(p.Bases) > 0:
		return r.forwardPatch(ctx, c, &p)
	}
	buf := bufpool.Get(c.Size)
	defer bufpool.Put(buf)
	data, _, err := r.patcher.Apply(ctx, nil, c, p, *buf)
	if err != nil {
		return err
	}
	if !p.Frame || p.ContentBytes() != c.Size { // stores take a chunk's size from the header of its frame
		return r.Put(ctx, c.Digest, data)
	}
	if err := checkChunk(c.Digest, data); err != nil {
		return err
	}
	return r.spread(ctx, c.Digest, func(ctx context.Context, addr string) error {
		return r.client.put(ctx, addr, c.Digest, data, p.Data)
	})
}

// forwardPatch sends a patch to the caches, which apply it, verify the result and keep the patch for machines.
func (r *Region) forwardPatch(ctx context.Context, c starling.Chunk, p *Patch) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var refusal atomic.Pointer[error]
	err := r.spread(ctx, c.Digest, func(ctx context.Context, addr string) error {
		err := r.client.putPatch(ctx, addr, c, p)
		if errors.Is(err, starling.ErrNotFound) || errors.Is(err, starling.ErrCorrupt) {
			refusal.Store(&err)
			cancel() // the chunk belongs on this cache, so do not try the next
		}
		return err
	})
	if refused := refusal.Load(); refused != nil {
		return *refused
	}
	return err
}
