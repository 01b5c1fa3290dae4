package rpc

import (
	"context"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// MaxBuildCaches bounds those that a worker lists, the newest first.
const MaxBuildCaches = 256

// BuildCache is an app's folder /cache, as a successful build has left it.
type BuildCache struct {
	App        string          `json:"app"`
	Deployment string          `json:"deployment"`     // whose build it was
	Lease      uint64          `json:"lease"`          // of that build: a higher one is newer
	Index      starling.Digest `json:"index,omitzero"` // of the copy that the region's caches have; zero: only the worker has it
}

// SavedCache tells the leader of a copy, also when the build's lease is over. ErrNotFound: the leader runs a program of
// before, or has forgotten the deployment.
func (c *Client) SavedCache(ctx context.Context, saved BuildCache) error {
	return RouteBuildCache.WithID(saved.Deployment).Send(ctx, c, saved)
}
