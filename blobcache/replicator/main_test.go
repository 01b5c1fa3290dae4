package replicator

import (
	"context"
	"log/slog"
	"testing"

	"go.uber.org/goleak"

	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/blobcache/internal/blobtest"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func quiet() *slog.Logger { return slog.New(slog.DiscardHandler) }

var (
	chunkOf   = blobtest.ChunkOf
	within    = blobtest.Within
	identity  = blobtest.Identity
	cacheNode = blobtest.CacheNode
	holders   = blobtest.Holders[*blobcache.MemStore]
)

// network connects the servers and clients of a test.
type network struct {
	*blobtest.Network
	t testing.TB
}

func newNetwork(t testing.TB, tcp bool) *network { return &network{blobtest.NewNetwork(t, tcp), t} }

// serve runs a server under an address until the returned function is called.
func (n *network) serve(addr string, s *blobcache.Server) (stop func()) {
	return n.Serve(addr, func(ctx context.Context, accept blobtest.Accept) error { return s.Serve(ctx, accept) })
}

// client returns a client with the given identity, closed at the end of the test.
func (n *network) client(peer starling.Identity) *blobcache.Client {
	c := blobcache.NewClient(n.Dialer(peer))
	n.t.Cleanup(c.Close)
	return c
}
