package deploy

import (
	"context"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/routing/route"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

// ReadinessWithin is the timeout of a readiness query to another region.
const ReadinessWithin = 2 * time.Second

// readinessIn queries the readiness of one region.
func (s *Service) readinessIn(ctx context.Context, region string, q *rpc.ReadinessRequest) (rpc.Readiness, error) {
	if t := s.replica.LeaderTerm(); t != nil && region == s.replica.Region {
		return t.State.Readiness(s.replica.View(), q, t.Now())
	}
	ctx, cancel := context.WithTimeout(ctx, ReadinessWithin)
	defer cancel()
	return route.CallUnlessAbsent(ctx, s.replica.Router, region, rpc.RouteReadiness, *q)
}

// ReadinessOf queries regions concurrently. It omits those that do not respond in time.
func (s *Service) ReadinessOf(ctx context.Context, regions []string, q *rpc.ReadinessRequest) map[string]rpc.Readiness {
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
			s.replica.Logger.Debug("cannot query which artifacts a region's machines hold", "other", name, "err", errs[i])
			continue
		}
		if a := answers[i]; a.Machines >= 0 && a.Absent >= 0 {
			out[name] = a
		}
	}
	return out
}

func (s *Service) serveReadiness(_ context.Context, c *rpcapi.Caller, q rpc.ReadinessRequest) (rpc.Readiness, error) {
	if len(q.Artifacts) > rpc.MaxReadinessArtifacts {
		return rpc.Readiness{}, starling.Invalidf("artifacts", "%d exceeds the limit of %d", len(q.Artifacts), rpc.MaxReadinessArtifacts)
	}
	if len(q.Ports) > rpc.MaxReadinessPorts {
		return rpc.Readiness{}, starling.Invalidf("ports", "%d exceeds the limit of %d", len(q.Ports), rpc.MaxReadinessPorts)
	}
	return c.Term.State.Readiness(s.replica.View(), &q, c.Term.Now())
}
