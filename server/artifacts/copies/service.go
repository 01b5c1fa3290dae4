// Package copies finds out where the files of artifacts are. It asks caches and machines on demand, because a cache evicts
// unpinned chunks without reporting it.
package copies

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/route"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

const (
	probeWithin  = 2 * time.Second // for all checks of one request in one region
	regionWithin = probeWithin + time.Second
)

// Config holds the dependencies of a Service.
type Config struct {
	// Probe is described in server.Config.
	Probe   func(ctx context.Context, addrs []string, artifact starling.Digest) (bool, error)
	Machine func(ctx context.Context, name string) (starling.Node, error)
	Left    func(name string) bool // see server.Config
}

// Service locates artifacts.
type Service struct {
	replica *replica.Replica
	cfg     Config

	mu     sync.Mutex
	recent map[starling.Digest]result
}

// New returns a service.
func New(r *replica.Replica, cfg Config) *Service {
	return &Service{replica: r, cfg: cfg, recent: map[starling.Digest]result{}}
}

// Routes returns the handlers of its internal routes.
func (s *Service) Routes() []rpcapi.Handler {
	return []rpcapi.Handler{
		rpcapi.Handle(rpc.RouteCopies, s.serveCopies),
		rpcapi.Handle(rpc.RouteHolders, s.serveHolders),
		rpcapi.Handle(rpc.RouteListed, s.serveListed),
	}
}

// Of returns the copies of artifacts that a deployment to the given regions could use. Entries are nil without Config.Probe.
func (s *Service) Of(ctx context.Context, regions []string, artifacts ...starling.Digest) map[starling.Digest]*starling.Copies {
	return s.locate(ctx, regions, rpc.CopiesRequest{Artifacts: artifacts})
}

// Check is Of for a decision: it reuses no earlier result, and returns as soon as it has found a copy.
func (s *Service) Check(ctx context.Context, regions []string, artifact starling.Digest) *starling.Copies {
	if t := s.replica.LeaderTerm(); t != nil && t.State.Caches.Complete(artifact) {
		return &starling.Copies{State: starling.CopiesAvailable, Caches: []string{s.replica.Region}}
	}
	return s.locate(ctx, regions, rpc.CopiesRequest{Artifacts: []starling.Digest{artifact}, Fresh: true})[artifact]
}

func (s *Service) locate(ctx context.Context, regions []string, q rpc.CopiesRequest) map[starling.Digest]*starling.Copies {
	if s.cfg.Probe == nil || len(q.Artifacts) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, regionWithin)
	defer cancel()
	regions = s.sourceRegions(regions, q.Artifacts)
	answers := make([][]rpc.RegionCopies, len(regions))
	var wg sync.WaitGroup
	for i, region := range regions {
		wg.Go(func() {
			if answers[i] = s.ask(ctx, region, q); q.Fresh && answers[i][0].Any() {
				cancel()
			}
		})
	}
	wg.Wait()
	out := map[starling.Digest]*starling.Copies{}
	for n, artifact := range q.Artifacts {
		out[artifact] = &starling.Copies{State: starling.CopiesLost}
		for i, region := range regions {
			add(out[artifact], region, answers[i][n])
		}
	}
	return out
}

// sourceRegions returns the regions whose caches would offer the artifacts during a deployment to regions.
func (s *Service) sourceRegions(regions []string, artifacts []starling.Digest) []string {
	v := s.replica.View()
	return slices.DeleteFunc(s.replica.LiveRegions(v), func(region string) bool {
		return !slices.Contains(regions, region) && !slices.ContainsFunc(artifacts, func(d starling.Digest) bool {
			a, ok := v.Artifact(d)
			t := s.replica.LeaderTerm()
			return ok && a.Region == region || t != nil && t.State.Dirs.HasPlaced(region, d)
		})
	})
}

// ask returns one entry for each artifact.
func (s *Service) ask(ctx context.Context, region string, q rpc.CopiesRequest) []rpc.RegionCopies {
	if t := s.replica.LeaderTerm(); t != nil && region == s.replica.Region {
		return s.local(ctx, t, q)
	}
	answer, err := route.Call(ctx, s.replica.Router, region, rpc.RouteCopies, q)
	if err != nil || len(answer) != len(q.Artifacts) {
		s.replica.Logger.Debug("cannot ask a region for its copies of artifacts", "other", region, "err", err)
		return slices.Repeat([]rpc.RegionCopies{{Unchecked: true}}, len(q.Artifacts))
	}
	return answer
}

func add(all *starling.Copies, region string, c rpc.RegionCopies) {
	for list, has := range map[*[]string]bool{&all.Caches: c.Caches, &all.Machines: c.Machines, &all.ObjectStore: c.ObjectStore, &all.Unchecked: c.Unchecked} {
		if has {
			*list = append(*list, region)
		}
	}
	if c.Any() {
		all.State = starling.CopiesAvailable
	} else if c.Unchecked && all.State == starling.CopiesLost {
		all.State = starling.CopiesUnknown
	}
}
