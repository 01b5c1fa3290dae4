package server

import (
	"context"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// serveBuildCache hears that a worker has saved what a build left in its app's cache.
func (s *Server) serveBuildCache(_ context.Context, c *caller, saved rpc.BuildCache) error {
	if saved.Deployment != c.ID {
		return starling.Invalidf("deployment", "does not match the deployment in the URL")
	}
	return c.term.state.SavedCache(s.cfg.FSM.View(), c.Name, saved)
}

// hearCaches hears of all that a worker has saved. What the log does not bear out, or no longer, is left out: the next build is
// colder for it.
func (s *Server) hearCaches(c *caller, caches []rpc.BuildCache) {
	v := s.cfg.FSM.View()
	for _, saved := range caches {
		if saved.Index.IsZero() {
			continue
		}
		if err := c.term.state.SavedCache(v, c.Name, saved); err != nil {
			s.cfg.Logger.Debug("a saved build cache does not count", "worker", c.Name, "err", err)
		}
	}
}
