// Package patchbase chooses and reads the chunks of a previous release that an upload is patched against.
package patchbase

import (
	"context"
	"slices"
	"sync"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/delta"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const recentChunks = 16 // cached in memory, 1.15 MiB each on average: adjacent chunks share bases

// Load returns a verified chunk.
type Load func(context.Context, starling.Digest) ([]byte, error)

// Release provides the chunks of a release, which the caches hold, as patch bases. It is safe for concurrent use.
type Release struct {
	manifest *starling.Manifest
	load     Load
	align    func() *delta.Alignment

	mu     sync.Mutex
	recent []*chunk // least recently used first
}

type chunk struct {
	digest starling.Digest
	ready  chan struct{} // closed once data and err are set
	data   []byte
	err    error
}

// New returns the bases for the tree that next is packing. There are none if previous is nil.
func New(previous *starling.Manifest, next *artifact.Packing, load Load) *Release {
	align := func() *delta.Alignment { return delta.Align(previous, &starling.Manifest{Files: next.Files}) }
	return &Release{manifest: previous, load: load, align: sync.OnceValue(align)}
}

// Like returns the best base chunks for a patch of p.
func (r *Release) Like(p *artifact.Piece) []starling.Digest {
	if r.manifest == nil {
		return nil
	}
	all := func(int) bool { return true }
	var out []starling.Digest
	for _, i := range r.align().BasesAt(p.Offset, p.Offset+int64(len(p.Data)), all) {
		out = append(out, r.manifest.Chunks[i].Digest)
	}
	return out
}

// Read returns a base chunk. The result is shared and must not be modified.
func (r *Release) Read(ctx context.Context, d starling.Digest, _ []byte) ([]byte, error) {
	r.mu.Lock()
	if i := slices.IndexFunc(r.recent, func(c *chunk) bool { return c.digest == d }); i >= 0 {
		c := r.recent[i]
		r.recent = append(slices.Delete(r.recent, i, i+1), c)
		r.mu.Unlock()
		select {
		case <-c.ready:
			return c.data, c.err
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	c := &chunk{digest: d, ready: make(chan struct{})}
	if r.recent = append(r.recent, c); len(r.recent) > recentChunks {
		r.recent = slices.Delete(r.recent, 0, 1)
	}
	r.mu.Unlock()
	defer close(c.ready)
	c.data, c.err = r.load(ctx, d)
	return c.data, c.err
}
