package rpc

import (
	"context"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// MaxBuildCaches bounds the build caches that a worker lists, newest first.
const MaxBuildCaches = 256

// BuildCache describes an app's /cache directory after a successful build.
type BuildCache struct {
	App        string          `json:"app"`
	Deployment string          `json:"deployment"`     // the deployment whose build produced it
	Lease      uint64          `json:"lease"`          // of that build: a higher one is newer
	Index      starling.Digest `json:"index,omitzero"` // of the copy that the region's caches have; zero: only the worker has it
}

// SavedCache reports a saved build cache to the leader, even after the build's lease has ended. ErrNotFound: the
// leader no longer has the deployment.
func (c *Client) SavedCache(ctx context.Context, saved BuildCache) error {
	return RouteBuildCache.WithID(saved.Deployment).Send(ctx, c, saved)
}
