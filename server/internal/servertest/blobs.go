package servertest

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"sync"

	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// memBlobs is a region's caches in a map.
type memBlobs struct {
	Mu        sync.Mutex
	Chunks    map[starling.Digest][]byte
	Manifests map[starling.Digest][]byte
	Away      error // what Manifest answers, if not nil
}

func newMemBlobs() *memBlobs {
	return &memBlobs{Chunks: map[starling.Digest][]byte{}, Manifests: map[starling.Digest][]byte{}}
}

func (b *memBlobs) Missing(_ context.Context, ds []starling.Digest) ([]starling.Digest, error) {
	b.Mu.Lock()
	defer b.Mu.Unlock()
	var out []starling.Digest
	for _, d := range ds {
		if _, ok := b.Chunks[d]; !ok {
			out = append(out, d)
		}
	}
	return out, nil
}

func (b *memBlobs) Lacking(ctx context.Context, ds []starling.Digest) ([]starling.Digest, error) {
	return b.Missing(ctx, ds)
}

func (b *memBlobs) PutEncoded(context.Context, starling.Chunk, blobcache.Patch) error {
	return starling.Invalidf("chunk", "this store accepts only plain chunks")
}

func (b *memBlobs) Put(_ context.Context, d starling.Digest, data []byte) error {
	b.Mu.Lock()
	defer b.Mu.Unlock()
	b.Chunks[d] = bytes.Clone(data)
	return nil
}

func (b *memBlobs) Get(_ context.Context, d starling.Digest) ([]byte, error) {
	return lookUp(b, b.Chunks, d)
}

func (b *memBlobs) PutManifest(_ context.Context, d starling.Digest, envelope []byte) error {
	b.Mu.Lock()
	defer b.Mu.Unlock()
	b.Manifests[d] = bytes.Clone(envelope)
	return nil
}

func (b *memBlobs) Manifest(_ context.Context, d starling.Digest) ([]byte, error) {
	b.Mu.Lock()
	away := b.Away
	b.Mu.Unlock()
	if away != nil {
		return nil, away
	}
	return lookUp(b, b.Manifests, d)
}

// Built stores the manifest of an artifact as a worker does.
func (b *memBlobs) Built(payload string) starling.Digest {
	env, err := envelope([]byte(payload))
	if err != nil {
		panic(err)
	}
	d := starling.DigestOf([]byte(payload))
	_ = b.PutManifest(context.Background(), d, env) // never fails
	return d
}

func lookUp(b *memBlobs, from map[starling.Digest][]byte, d starling.Digest) ([]byte, error) {
	b.Mu.Lock()
	defer b.Mu.Unlock()
	data, ok := from[d]
	if !ok {
		return nil, fmt.Errorf("%s: %w", d, starling.ErrNotFound)
	}
	return data, nil
}

// envelope wraps a payload as a DSSE envelope without signatures.
func envelope(payload []byte) ([]byte, error) {
	return json.Marshal(map[string]any{"payload": payload, "payloadType": "test", "signatures": []string{}})
}
