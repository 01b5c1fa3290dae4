package artifacts

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

// ManifestWithin is how long the caches may take to return a manifest.
const ManifestWithin = 5 * time.Second

// Config holds the dependencies of a Store. Sign, VerifyAttestation, Drop and Demote are described in server.Config.
type Config struct {
	Blobs             Blobs
	Sign              func(manifest []byte) (envelope []byte, err error)
	VerifyAttestation func(attestation []byte, artifact starling.Digest) (*starling.Attestation, error)
	Drop              func(ctx context.Context, ds []starling.Digest, idle time.Duration) error
	Demote            func(ctx context.Context, ds []starling.Digest) error
	StoredManifest    func(ctx context.Context, artifact starling.Digest) (envelope []byte, err error) // nil: no object store
}

// Blobs accesses the region's caches as a single store. *blobcache.Region implements it.
type Blobs interface {
	Chunks
	Manifests
}

// Chunks stores and reads chunks.
type Chunks interface {
	Missing(ctx context.Context, ds []starling.Digest) ([]starling.Digest, error)
	// Lacking is like Missing, for callers that reject a request over missing chunks. It returns ErrUnavailable if their
	// absence is uncertain.
	Lacking(ctx context.Context, ds []starling.Digest) ([]starling.Digest, error)
	Put(ctx context.Context, d starling.Digest, data []byte) error
	PutEncoded(ctx context.Context, c starling.Chunk, p blobcache.Patch) error
	Get(ctx context.Context, d starling.Digest) ([]byte, error)
}

// Manifests stores and reads the signed envelopes of manifests.
type Manifests interface {
	PutManifest(ctx context.Context, artifact starling.Digest, envelope []byte) error
	Manifest(ctx context.Context, artifact starling.Digest) ([]byte, error)
}

// Store gives access to a region's artifacts. It implements httpapi.Artifacts, which documents those methods.
type Store struct {
	replica        *replica.Replica
	cfg            Config
	lastBlobRegion atomic.Pointer[string] // see blobRegions
	chunkLists     chunkLists
}

// New returns a store.
func New(r *replica.Replica, cfg Config) *Store { return &Store{replica: r, cfg: cfg} }

// Routes returns the handlers of its internal routes.
func (s *Store) Routes() []rpcapi.Handler {
	return []rpcapi.Handler{rpcapi.Handle(rpc.RouteReadBlob, func(ctx context.Context, _ *rpcapi.Caller, q rpc.BlobRequest) ([]byte, error) {
		return s.ReadLocalBlob(ctx, q)
	})}
}

// Lead removes deleted data from the caches.
func (s *Store) Lead(ctx context.Context, t *replica.Term) error {
	return t.RunAll(ctx, replica.Repeated("the caches still hold deleted data; retrying", func(ctx context.Context, t *replica.Term) error {
		return s.Sweep(ctx, t.Actor(), t.Now)
	}))
}
