package server

import (
	"net/http"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// serveBuildCache hears that a worker has saved what a build left in its app's cache.
func (s *Server) serveBuildCache(w http.ResponseWriter, r *http.Request, c *caller) error {
	var saved rpc.BuildCache
	if err := decode(r, &saved); err != nil {
		return err
	}
	if saved.Deployment != r.PathValue("id") {
		return starling.Invalidf("deployment", "does not match the deployment in the URL")
	}
	if err := c.term.state.SavedCache(s.cfg.FSM.View(), c.Name, saved); err != nil {
		return err
	}
	return answerNothing(w)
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
