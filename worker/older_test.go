package worker

import (
	"bytes"
	"context"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// countedChunks is a cache that counts reads.
type countedChunks struct {
	Artifacts
	chunks map[starling.Digest][]byte
	reads  int
}

func (c *countedChunks) Chunk(_ context.Context, d starling.Digest, _ []byte) ([]byte, error) {
	c.reads++
	return c.chunks[d], nil
}

func TestOlderChunksAreReadFromCachedLayers(t *testing.T) {
	layer := make([]byte, 1000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(layer)
	release := &starling.Manifest{Files: []starling.File{{Path: "config", Size: 30}, {Path: "layers"}, {Path: "layers/000.tar", Size: 1000}}}
	content, chunks := append(make([]byte, 30), layer...), map[starling.Digest][]byte{}
	for _, data := range [][]byte{content[:100], content[100:600], content[600:]} {
		d := starling.DigestOf(data)
		release.Chunks, chunks[d] = append(release.Chunks, starling.Chunk{Digest: d, Size: len(data)}), data
	}
	for name, tc := range map[string]struct {
		cached    []byte
		wantReads int
	}{
		"the running image":             {layer, 1}, // the first chunk spans two files
		"another layer of equal size":   {make([]byte, 1000), 3},
		"another layer of unequal size": {layer[:999], 3},
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "layer"), tc.cached, 0o600); err != nil {
			t.Fatal(err)
		}
		layers, err := listLayers(dir)
		if err != nil {
			t.Fatal(err)
		}
		cache := &countedChunks{chunks: chunks}
		o := newOlder(cache, release, &artifact.Packing{}, layers)
		for d, want := range chunks {
			if got, err := o.Read(t.Context(), d, nil); err != nil || !bytes.Equal(got, want) {
				t.Errorf("%s: wrong chunk: %v", name, err)
			}
		}
		if cache.reads != tc.wantReads {
			t.Errorf("%s: %d reads from the cache, want %d", name, cache.reads, tc.wantReads)
		}
	}
}
