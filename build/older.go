package build

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/delta"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Bounds of older.
const (
	olderChunks     = 16              // cached in memory, 1.15 MiB each on average: adjacent chunks share bases
	baseReadTimeout = 5 * time.Second // timeout for reading one base chunk
)

// older provides the chunks of the running release as patch bases for uploading the next one. The caches already hold
// them. Any worker can use them, because it reads them from the caches over its otherwise idle downlink.
type older struct {
	from    Artifacts
	release *starling.Manifest // nil: there is none
	packing *artifact.Packing  // the release being uploaded
	local   map[starling.Digest]localChunk

	align func() *delta.Alignment

	mu     sync.Mutex
	recent []*olderChunk // least recently used first
}

type olderChunk struct {
	digest starling.Digest
	ready  chan struct{} // closed once data and err are there
	data   []byte
	err    error
}

func newOlder(from Artifacts, release *starling.Manifest, packing *artifact.Packing, layers cachedLayers) *older {
	o := &older{from: from, release: release, packing: packing, local: layers.locate(release)}
	o.align = sync.OnceValue(func() *delta.Alignment { return delta.Align(release, &starling.Manifest{Files: packing.Files}) })
	return o
}

// like returns the best base chunks for a patch of p.
func (o *older) like(p *artifact.Piece) []starling.Digest {
	if o.release == nil || o.from == nil {
		return nil
	}
	all := func(int) bool { return true } // caches keep every chunk of the running release
	var out []starling.Digest
	for _, i := range o.align().BasesAt(p.Offset, p.Offset+int64(len(p.Data)), all) {
		out = append(out, o.release.Chunks[i].Digest)
	}
	return out
}

// read returns a base chunk. The result is shared and must not be modified.
func (o *older) read(ctx context.Context, d starling.Digest, _ []byte) ([]byte, error) {
	o.mu.Lock()
	i := slices.IndexFunc(o.recent, func(c *olderChunk) bool { return c.digest == d })
	if i >= 0 {
		c := o.recent[i]
		o.recent = append(slices.Delete(o.recent, i, i+1), c)
		o.mu.Unlock()
		select {
		case <-c.ready:
			return c.data, c.err
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	c := &olderChunk{digest: d, ready: make(chan struct{})}
	if o.recent = append(o.recent, c); len(o.recent) > olderChunks {
		o.recent = slices.Delete(o.recent, 0, 1)
	}
	o.mu.Unlock()
	defer close(c.ready)
	if local, ok := o.local[d]; ok {
		if c.data, c.err = local.read(d); c.err == nil { // otherwise the caches have it
			return c.data, nil
		}
	}
	ctx, cancel := context.WithTimeout(ctx, baseReadTimeout)
	defer cancel()
	c.data, c.err = o.from.Chunk(ctx, d, nil)
	return c.data, c.err
}
