package agent

import (
	"bytes"
	"context"
	"hash/maphash"
	"sync"
	"testing"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/internal/testenv/testimage"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// imageCache holds what the images of all tests share. Callers must not modify its values.
var imageCache = struct {
	sync.Mutex
	layer     []byte
	seed      maphash.Seed
	manifests map[uint64]*starling.Manifest // by a hash of the files
	chunks    sync.Map                      // starling.Digest to []byte
}{seed: maphash.MakeSeed(), manifests: map[uint64]*starling.Manifest{}}

// programLayer returns a layer with the test app, a shell and some tools.
func programLayer(t testing.TB) []byte {
	t.Helper()
	programs := map[string]string{"helper": testapp.Helper(t)}
	for _, name := range []string{"sh", "cp", "false", "cat", "sleep", "id", "chown", "grep"} {
		programs[name] = name
	}
	imageCache.Lock()
	defer imageCache.Unlock()
	if imageCache.layer == nil {
		imageCache.layer = testimage.Programs(t, programs)
	}
	return imageCache.layer
}

// packImage is pack, but packs each distinct image only once per process.
func (r *region) packImage(files map[string][]byte) *starling.Manifest {
	r.t.Helper()
	m := r.imageManifest(files)
	for _, c := range m.Chunks {
		if r.store.Holds(c.Digest) {
			continue
		}
		data, _ := imageCache.chunks.Load(c.Digest)
		if err := r.store.Put(context.Background(), c.Digest, data.([]byte)); err != nil {
			r.t.Fatal(err)
		}
	}
	return m
}

func (r *region) imageManifest(files map[string][]byte) *starling.Manifest {
	r.t.Helper()
	var key uint64
	for name, content := range files {
		key += maphash.Comparable(imageCache.seed, [2]any{name, maphash.Bytes(imageCache.seed, content)})
	}
	imageCache.Lock()
	defer imageCache.Unlock()
	if imageCache.manifests[key] == nil {
		imageCache.manifests[key] = r.packTo(files, func(p artifact.Piece) error {
			imageCache.chunks.Store(p.Digest, bytes.Clone(p.Data))
			return nil
		})
	}
	return imageCache.manifests[key]
}
