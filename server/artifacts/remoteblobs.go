package artifacts

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control"
)

const remoteBlobWithin = time.Minute // for one blob, over all regions that are tried

// ReadBlob is ReadCached, but falls back to the object store for the manifests of artifacts that are not deleted.
func (s *Store) ReadBlob(ctx context.Context, q rpc.BlobRequest) ([]byte, error) {
	data, failure := s.ReadCached(ctx, q)
	if _, retained := s.Artifact(q.Digest); failure == nil || !q.Manifest || !retained || s.cfg.StoredManifest == nil {
		return data, failure
	}
	ctx, cancel := context.WithTimeout(ctx, ManifestWithin)
	defer cancel()
	data, err := s.cfg.StoredManifest(ctx, q.Digest)
	if err != nil { // callers act on the caches' error, so that they work while the store is down
		return nil, fmt.Errorf("%w; %s", failure, err.Error())
	}
	return data, nil
}

// ReadCached reads from this region's caches or, failing that, from the homes of the apps that exclude
// this region. Every server can therefore serve the files of every release.
func (s *Store) ReadCached(ctx context.Context, q rpc.BlobRequest) ([]byte, error) {
	data, failure := s.ReadLocalBlob(ctx, q)
	if !errors.Is(failure, starling.ErrNotFound) {
		return data, failure
	}
	ctx, cancel := context.WithTimeout(ctx, remoteBlobWithin)
	defer cancel()
	for _, region := range s.blobRegions(q) {
		client := rpc.NewClient(s.replica.Router.ToRegion(region, nil))
		switch data, err := rpc.RouteReadBlob.Call(ctx, client, q); {
		case errors.Is(err, starling.ErrNotFound):
		case err != nil: // still "not found" for callers that can do without it
			failure = fmt.Errorf("%w; region %s may have it but did not respond: %v", failure, region, err)
		case !q.Manifest && starling.DigestOf(data) != q.Digest:
			return nil, fmt.Errorf("region %s sent different content: %w", region, starling.ErrCorrupt)
		default:
			s.lastBlobRegion.Store(&region)
			return data, nil
		}
	}
	return nil, failure
}

// blobRegions lists the regions to ask for a blob, the likeliest first: for a manifest its origin,
// for a chunk the region that had the previous blob.
func (s *Store) blobRegions(q rpc.BlobRequest) []string {
	v := s.replica.View()
	var likeliest string
	if q.Manifest {
		a, ok := v.Artifact(q.Digest)
		if !ok {
			return nil
		}
		likeliest = a.Region
	} else if last := s.lastBlobRegion.Load(); last != nil {
		likeliest = *last
	}
	regions := control.HomesOfExcludingApps(v)
	if i := slices.Index(regions, likeliest); i > 0 {
		regions[0], regions[i] = regions[i], regions[0]
	}
	return regions
}

// ReadLocalBlob reads from this region's caches only.
func (s *Store) ReadLocalBlob(ctx context.Context, q rpc.BlobRequest) ([]byte, error) {
	if q.Manifest {
		return s.cfg.Blobs.Manifest(ctx, q.Digest)
	}
	return s.cfg.Blobs.Get(ctx, q.Digest)
}
