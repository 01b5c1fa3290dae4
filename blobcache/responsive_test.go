package blobcache

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// hungStore answers from memory, but never finishes a write.
type hungStore struct{ *MemStore }

func (hungStore) Put(ctx context.Context, _ starling.Digest, _ []byte) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestRegionWaitsOnceForABrokenCache(t *testing.T) {
	for name, inject := range map[string]func(*network) func(){
		"frozen": func(n *network) func() { return n.Freeze("eu-0") },
		"hung disk": func(n *network) func() {
			s := hungStore{NewMemStore(16 << 20)}
			return n.serve("eu-0", NewServer(ServerConfig{Region: "eu", Source: s, Store: s, Logger: quiet()}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				n := newNetwork(t, false)
				stores, stop, nodes := startCaches(n, "eu", 2)
				stop["eu-0"]()
				repair := inject(n)
				r := NewRegion(n.client(worker), func() []starling.Node { return nodes }, 2)
				ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
				defer cancel()
				for i := range 20 {
					d, data := chunkOf(t, i, 1000)
					_, missingErr := r.Missing(ctx, []starling.Digest{d})
					putErr := r.Put(ctx, d, data)
					_, lackingErr := r.Lacking(ctx, []starling.Digest{d})
					_, getErr := r.Get(ctx, d)
					if err := errors.Join(missingErr, putErr, lackingErr, getErr); err != nil {
						t.Fatal(err)
					}
				}

				repair()
				s := stores["eu-0"]
				n.serve("eu-0", NewServer(ServerConfig{Region: "eu", Source: s, Store: s, Logger: quiet()}))
				d, data := chunkOf(t, 100, 1000)
				if err := s.Put(t.Context(), d, data); err != nil {
					t.Fatal(err)
				}
				if _, err := r.Get(t.Context(), d); err != nil {
					t.Errorf("the only copy, on the avoided cache: %v", err)
				}
				time.Sleep(avoidPeerFor)
				d, data = chunkOf(t, 101, 1000)
				if err := r.Put(t.Context(), d, data); err != nil || len(holders(stores, d)) != 2 {
					t.Errorf("after the repair: copies on %v, %v", holders(stores, d), err)
				}
			})
		})
	}
}

func TestWaitingRequestIsNotGivenUp(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newNetwork(t, false)
		_, _, nodes := startCaches(n, "eu", 2)
		ctx := Among(t.Context(), CachesOf(nodes).Group())
		_, err := n.client(worker).Fetch(ctx, "eu-0", Fetch{Digest: starling.Digest{9}, Wait: 20 * time.Second}, nil)
		if !errors.Is(err, starling.ErrNotFound) {
			t.Error(err)
		}
	})
}
