package jobs

import (
	"context"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

// serveBuildCache records that a worker has saved an app's build cache.
func (s *Service) serveBuildCache(_ context.Context, c *rpcapi.Caller, saved rpc.BuildCache) error {
	if saved.Deployment != c.ID {
		return starling.Invalidf("deployment", "does not match the deployment in the URL")
	}
	return c.Term.State.BuildCaches.Record(s.replica.View(), c.Name, saved)
}

// recordBuildCaches records all build caches that a worker reports. It ignores those that the current replicated
// state does not confirm, which only causes cache misses in the next build.
func (s *Service) recordBuildCaches(c *rpcapi.Caller, caches []rpc.BuildCache) {
	v := s.replica.View()
	for _, saved := range caches {
		if saved.Index.IsZero() {
			continue
		}
		if err := c.Term.State.BuildCaches.Record(v, c.Name, saved); err != nil {
			s.replica.Logger.Debug("a saved build cache does not count", "worker", c.Name, "err", err)
		}
	}
}
