package refill_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/blobcache/internal/blobtest"
	"github.com/starlingdeploy/starling/blobcache/refill"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
)

type backup map[starling.Digest][]byte

func (b backup) Manifest(context.Context, starling.Digest) ([]byte, error) {
	return []byte("signed"), nil
}

func (b backup) Chunk(_ context.Context, _, d starling.Digest, buf []byte) ([]byte, error) {
	return append(buf[:0], b[d]...), nil
}

func verify(envelope []byte, _ starling.Digest) (*starling.Manifest, error) {
	if string(envelope) != "signed" {
		return nil, starling.ErrCorrupt
	}
	return &starling.Manifest{}, nil
}

func TestFillCombinesSourcesAndTrustsNone(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ctx, artifact := t.Context(), starling.Digest{1}
		machine, cache, stored := blobcache.NewMemStore(64<<20), blobcache.NewMemStore(64<<20), backup{}
		err := machine.PutManifest(ctx, artifact, []byte("forged"))
		var chunks []starling.Digest
		for i := range 100 {
			d, data := blobtest.ChunkOf(t, i, 1000)
			chunks, stored[d] = append(chunks, d), []byte("damaged")
			if i%2 == 1 {
				err = errors.Join(err, machine.Put(ctx, d, data))
			} else if i > 0 {
				stored[d] = data
			}
		}
		network := blobtest.NewNetwork(t, false)
		server := blobcache.NewServer(blobcache.ServerConfig{Region: "us", Source: machine, Logger: slog.New(slog.DiscardHandler), MaxUploads: 2, MaxUploadsQueued: 2})
		defer network.Serve("m1", func(ctx context.Context, accept blobtest.Accept) error {
			return server.Serve(ctx, blobcache.Accept(accept))
		})()
		client := blobcache.NewClient(network.Dialer(blobtest.Identity("us", "c1", starling.RoleCache)))
		defer client.Close()
		c := refill.Config{Store: cache, Verify: verify, Client: client, Backup: stored,
			Machines: func(context.Context, starling.Digest) ([]string, error) { return []string{"down", "m1"}, nil }}

		if err := errors.Join(err, c.Fill(ctx, artifact, nil)); err != nil {
			t.Fatal(err)
		}
		if envelope, err := cache.Manifest(ctx, artifact); !bytes.Equal(envelope, []byte("signed")) {
			t.Errorf("the manifest is %q: %v", envelope, err)
		}
		testenv.WantError(t, c.Fill(ctx, artifact, chunks), starling.ErrCorrupt, chunks[0].Hex()+" is damaged")
		for i, d := range chunks {
			if cache.Holds(d) != (i > 0) {
				t.Errorf("chunk %d is held: %t", i, cache.Holds(d))
			}
		}
	})
}
