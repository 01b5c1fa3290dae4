package route

import (
	"context"
	"errors"
	"net/http"

	"github.com/starlingdeploy/starling/raftfsm"
)

var errHomeChanged = errors.New("the home region has changed")

// Route implements httpapi.Router. It starts again if the home changes during the search: a follower, or another
// region, learns of a takeover only after the caller has, and would wait for the lost region until it times out.
func (s *Router) Route(ctx context.Context, app, deployment string) (http.RoundTripper, error) {
	for {
		home := HomeIn(s.cfg.FSM.View(), app, deployment)
		if home == "" || home == s.cfg.Region {
			return s.routeOnce(ctx, app, deployment)
		}
		search, cancel := context.WithCancelCause(ctx)
		go func() {
			if s.cfg.WaitView(search, LeaderTimeout, func(v raftfsm.View) bool { return HomeIn(v, app, deployment) != home }) {
				cancel(errHomeChanged)
			}
		}()
		via, err := s.wayTo(search, home)
		cancel(nil)
		if !errors.Is(context.Cause(search), errHomeChanged) {
			return via, err
		}
	}
}
