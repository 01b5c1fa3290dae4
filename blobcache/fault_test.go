package blobcache

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// broken is a source in which a bug sits: it has one chunk that cannot be read.
type broken struct {
	*MemStore
	chunk starling.Digest
}

// Chunk implements Source.
func (s broken) Chunk(ctx context.Context, d starling.Digest, buf []byte) ([]byte, error) {
	if d == s.chunk {
		panic("trapped")
	}
	return s.MemStore.Chunk(ctx, d, buf)
}

// A bug that a request meets ends its stream. It holds nothing back from those that follow.
func TestFaultEndsOneStream(t *testing.T) {
	ctx := within(t, 30*time.Second)
	n := newNetwork(t, false)
	bad, badData := chunkOf(t, 1, 100_000)
	good, data := chunkOf(t, 2, 100_000)
	startServer(n, func(cfg *ServerConfig) {
		cfg.Source, cfg.MaxStreams, cfg.MaxUploads, cfg.MaxBufferBytes = broken{cfg.Store.(*MemStore), bad}, 2, 1, 150_000
	})
	c := n.client(worker)
	if err := errors.Join(c.Put(ctx, "cache", bad, badData), c.Put(ctx, "cache", good, data)); err != nil {
		t.Fatal(err)
	}
	for range 5 {
		if _, err := c.Get(ctx, "cache", bad, nil); err == nil {
			t.Fatal("it was read")
		}
		if _, err := c.Get(ctx, "cache", good, nil); err != nil {
			t.Fatal(err)
		}
	}
}
