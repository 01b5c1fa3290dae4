package caches

import (
	"context"
	"fmt"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

func (s *Service) serveCacheReport(_ context.Context, c *rpcapi.Caller, report rpc.CacheReport) (rpc.CacheReportResponse, error) {
	if report.Name != c.Name {
		return rpc.CacheReportResponse{}, fmt.Errorf("%s cannot report for cache %.80q: %w", c, report.Name, starling.ErrForbidden)
	}
	if err := c.Term.State.CacheReport(report, c.Term.Now()); err != nil {
		return rpc.CacheReportResponse{}, err
	}
	c.Term.Poke()
	return c.Term.Lists.Acknowledge(report), nil
}

func (s *Service) serveCacheChanges(ctx context.Context, c *rpcapi.Caller, changes rpc.CacheChanges) (rpc.CacheReportResponse, error) {
	report, err := c.Term.Lists.Report(c.Name, changes)
	if err != nil {
		return rpc.CacheReportResponse{}, err
	}
	return s.serveCacheReport(ctx, c, report)
}

// Caches implements httpapi.Caches. It lists this region's caches by name. Only the leader reports their contents.
func (s *Service) Caches() []starling.CacheStatus {
	out := []starling.CacheStatus{}
	t := s.replica.LeaderTerm()
	for _, n := range s.replica.Members.Members() {
		if !n.Has(starling.RoleCache) {
			continue
		}
		c := starling.CacheStatus{Name: n.Name, Zone: n.Zone, Addr: n.Addr, Alive: n.Alive}
		if t != nil {
			t.State.Caches.Tell(&c, t.Now())
		}
		out = append(out, c)
	}
	return out
}
