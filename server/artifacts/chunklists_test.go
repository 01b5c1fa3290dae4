package artifacts

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestChunkListsForgetTheLeastRecentlyUsed(t *testing.T) {
	name := func(i int) starling.Digest { return starling.Digest{byte(i), byte(i >> 8)} }
	for bound, c := range map[string]struct{ chunks, fit int }{"lists": {1, maxChunkLists}, "chunks": {maxListedChunks / 4, 4}} {
		var lists chunkLists
		m := &starling.Manifest{Files: make([]starling.File, minFilesForLists), Chunks: make([]starling.Chunk, c.chunks)}
		for i := range c.fit {
			lists.put(name(i), m)
			lists.put(name(i), m)
		}
		lists.get(name(0))
		lists.put(name(c.fit), m)
		lists.put(name(c.fit+1), &starling.Manifest{Chunks: m.Chunks}) // it has few files
		for i := range c.fit + 2 {
			if _, kept := lists.get(name(i)); kept != (i != 1 && i <= c.fit) {
				t.Errorf("at the bound of %s, list %d is kept: %t", bound, i, kept)
			}
		}
	}
}
