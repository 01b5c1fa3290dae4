package artifacts

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/route"
)

// ManifestWithin is how long the caches may take to return a manifest.
const ManifestWithin = 5 * time.Second

// Config is what a Store needs of its server. Sign, VerifyAttestation and Drop are described in server.Config.
type Config struct {
	Region string
	FSM    *raftfsm.FSM
	Blobs  Blobs
	Router *route.Router

	// Propose commits one command at the leader.
	Propose func(ctx context.Context, actor string, t raftfsm.Type, payload any) (raftfsm.Result, error)

	Sign              func(manifest []byte) (envelope []byte, err error)
	VerifyAttestation func(attestation []byte, artifact starling.Digest) (*starling.Attestation, error)
	Drop              func(ctx context.Context, ds []starling.Digest, idle time.Duration) error

	Logger *slog.Logger
	Now    func() time.Time
}

// Blobs is the region's caches as one; *blobcache.Region is one.
type Blobs interface {
	Chunks
	Manifests
}

// Chunks stores and reads chunks.
type Chunks interface {
	Missing(ctx context.Context, ds []starling.Digest) ([]starling.Digest, error)
	// Lacking is Missing for what is refused if it is missing: ErrUnavailable if that is not sure.
	Lacking(ctx context.Context, ds []starling.Digest) ([]starling.Digest, error)
	Put(ctx context.Context, d starling.Digest, data []byte) error
	Get(ctx context.Context, d starling.Digest) ([]byte, error)
}

// Manifests stores and reads the signed envelopes of manifests.
type Manifests interface {
	PutManifest(ctx context.Context, artifact starling.Digest, envelope []byte) error
	Manifest(ctx context.Context, artifact starling.Digest) ([]byte, error)
}

// Store gives access to a region's artifacts. It implements httpapi.Artifacts, which documents those methods.
type Store struct {
	cfg            Config
	lastBlobRegion atomic.Pointer[string] // see blobRegions
}

// New returns a store.
func New(cfg Config) *Store { return &Store{cfg: cfg} }
