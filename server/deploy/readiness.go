package server

import (
	"context"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/route"
)

// readinessWithin is how long another region may take to say what its machines hold.
const readinessWithin = 2 * time.Second

// readinessIn asks one region.
func (s *Server) readinessIn(ctx context.Context, region string, q *rpc.ReadinessRequest) (rpc.Readiness, error) {
	if t, _ := s.leading(); t != nil && region == s.cfg.Region {
		return t.state.Readiness(s.cfg.FSM.View(), q, t.now())
	}
	ctx, cancel := context.WithTimeout(ctx, readinessWithin)
	defer cancel()
	return route.Call(ctx, s.Router, region, rpc.RouteReadiness, *q)
}

// readinessOf asks regions side by side. A region that does not answer in time is missing.
func (s *Server) readinessOf(ctx context.Context, regions []string, q *rpc.ReadinessRequest) map[string]rpc.Readiness {
	answers := make([]rpc.Readiness, len(regions))
	errs := make([]error, len(regions))
	var wg sync.WaitGroup
	for i, name := range regions {
		wg.Go(func() { answers[i], errs[i] = s.readinessIn(ctx, name, q) })
	}
	wg.Wait()
	out := map[string]rpc.Readiness{}
	for i, name := range regions {
		if errs[i] != nil {
			s.cfg.Logger.Debug("cannot query which artifacts a region's machines hold", "other", name, "err", errs[i])
			continue
		}
		if a := answers[i]; a.Machines >= 0 && a.Absent >= 0 {
			out[name] = a
		}
	}
	return out
}

func (s *Server) serveReadiness(_ context.Context, c *caller, q rpc.ReadinessRequest) (rpc.Readiness, error) {
	if len(q.Artifacts) > rpc.MaxReadinessArtifacts {
		return rpc.Readiness{}, starling.Invalidf("artifacts", "%d exceeds the limit of %d", len(q.Artifacts), rpc.MaxReadinessArtifacts)
	}
	if len(q.Ports) > rpc.MaxReadinessPorts {
		return rpc.Readiness{}, starling.Invalidf("ports", "%d exceeds the limit of %d", len(q.Ports), rpc.MaxReadinessPorts)
	}
	return c.term.state.Readiness(s.cfg.FSM.View(), &q, c.term.now())
}
