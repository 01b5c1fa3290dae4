package artifacts

import (
	"context"
	"slices"
	"sync"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Bounds of the chunk lists that a server keeps in memory. A chunk takes 40 bytes.
const (
	maxChunkLists    = 256
	maxListedChunks  = starling.MaxChunks // in all lists together
	minFilesForLists = 1000               // a manifest with fewer is read in a few milliseconds
)

// ChunkList returns the chunks of an artifact's manifest, which the caller must not change. It does not show that the caches
// still hold the artifact: the list may come from memory, because reading a manifest takes time for each of its files.
func (s *Store) ChunkList(ctx context.Context, artifact starling.Digest) ([]starling.Chunk, error) {
	if chunks, ok := s.chunkLists.get(artifact); ok {
		return chunks, nil
	}
	b, err := s.Manifest(ctx, artifact)
	if err != nil {
		return nil, err
	}
	m, err := starling.DecodeManifest(b)
	if err != nil {
		return nil, err
	}
	s.chunkLists.put(artifact, m)
	return m.Chunks, nil
}

// chunkLists holds the chunks of the most recently used artifacts that have many files. The zero value is ready for use.
type chunkLists struct {
	mu     sync.Mutex
	lists  []chunkList // least recently used first
	chunks int         // in all lists
}

type chunkList struct {
	artifact starling.Digest
	chunks   []starling.Chunk
}

func (c *chunkLists) get(artifact starling.Digest) ([]starling.Chunk, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.use(artifact)
}

// use finds a list and makes it the most recently used. The caller holds mu.
func (c *chunkLists) use(artifact starling.Digest) ([]starling.Chunk, bool) {
	i := slices.IndexFunc(c.lists, func(l chunkList) bool { return l.artifact == artifact })
	if i < 0 {
		return nil, false
	}
	l := c.lists[i]
	c.lists = append(slices.Delete(c.lists, i, i+1), l)
	return l.chunks, true
}

func (c *chunkLists) put(artifact starling.Digest, m *starling.Manifest) {
	if len(m.Files) < minFilesForLists {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, ok := c.use(artifact); ok {
		return
	}
	// The copy has no spare capacity, which the bound would not count.
	c.lists = append(c.lists, chunkList{artifact, slices.Clone(m.Chunks)})
	c.chunks += len(m.Chunks)
	for len(c.lists) > maxChunkLists || c.chunks > maxListedChunks {
		c.chunks -= len(c.lists[0].chunks)
		c.lists = slices.Delete(c.lists, 0, 1)
	}
}
