package artifact

import (
	"context"
	"errors"
	"os"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// errKnownChunk stops reading where a skippable chunk starts.
var errKnownChunk = errors.New("the next chunk is known")

// chunking streams the content of files through the chunker to the workers that hash it.
type chunking struct {
	chunker *chunker
	root    *os.Root
	lost    *losses
	known   map[int64]starling.Chunk // chunks to skip, by offset
	seen    *ChunkIndex              // may be nil
	verify  bool

	pieces chan scanned
	free   chan []byte
	index  int   // of the next chunk
	offset int64 // of the next chunk

	mu     sync.Mutex
	chunks []starling.Chunk
}

// run returns the chunks of files, and passes those that it reads to sink.
func (c *chunking) run(ctx context.Context, files []starling.File, sink func(Piece) error) ([]starling.Chunk, error) {
	g, ctx := errgroup.WithContext(ctx)
	c.pieces, c.free = make(chan scanned), make(chan []byte, packBuffers)
	for range packBuffers {
		c.free <- nil // allocated when first needed: most trees are small
	}
	g.Go(func() error {
		defer close(c.pieces)
		return c.produce(ctx, g, files)
	})
	for range PackWorkers {
		g.Go(func() error {
			for p := range c.pieces {
				c.hash(&p)
				c.set(p.Index, starling.Chunk{Digest: p.Digest, Size: len(p.Data)})
				if err := sink(p.Piece); err != nil {
					return err
				}
				c.free <- p.Data[:MaxChunkBytes]
			}
			return nil
		})
	}
	err := g.Wait()
	return c.chunks, err
}

// hash sets the digest of a chunk that was not recognized.
func (c *chunking) hash(p *scanned) {
	if !p.Digest.IsZero() {
		return
	}
	p.Digest = starling.DigestOf(p.Data)
	if p.atCut {
		c.seen.add(starling.Chunk{Digest: p.Digest, Size: len(p.Data)}, p.Data[:MaxChunkBytes])
	}
}

func (c *chunking) set(i int, chunk starling.Chunk) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.chunks) <= i {
		c.chunks = append(c.chunks, starling.Chunk{})
	}
	c.chunks[i] = chunk
}

func (c *chunking) advance(bytes int) { c.index, c.offset = c.index+1, c.offset+int64(bytes) }

// produce alternates between skipping known chunks and reading the others.
func (c *chunking) produce(ctx context.Context, g *errgroup.Group, files []starling.File) error {
	var start int64 // offset of files[0]
	for len(files) > 0 {
		if chunk, ok := c.known[c.offset]; ok {
			c.set(c.index, chunk)
			c.advance(chunk.Size)
		} else if end := start + files[0].Size; end <= c.offset {
			start, files = end, files[1:]
		} else {
			src := newContent(ctx, g, c.root, files, c.offset-start, c.lost, verifier{ctx, c.verify})
			if err := errors.Join(c.read(ctx, src), src.close()); err != nil {
				return err
			}
		}
	}
	return nil
}

// read cuts src up to its end or the next known chunk.
func (c *chunking) read(ctx context.Context, src *content) error {
	var newest []byte // the buffer that scan is filling
	take := func() ([]byte, error) {
		select {
		case newest = <-c.free:
			if newest == nil {
				newest = make([]byte, MaxChunkBytes)
			}
			return newest, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	err := c.chunker.scan(src, c.seen, take, func(chunk scanned) error {
		chunk.Index, chunk.Offset = c.index, c.offset
		select {
		case c.pieces <- chunk:
		case <-ctx.Done():
			return ctx.Err()
		}
		c.advance(len(chunk.Data))
		if _, ok := c.known[c.offset]; ok {
			return errKnownChunk
		}
		return nil
	})
	if errors.Is(err, errKnownChunk) {
		c.free <- newest
		return nil
	}
	return err
}
