package appio

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/ingress"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

// A new leader cannot ask a silent cell or region for its endpoints. Followers therefore copy what the ingress was last told.
const (
	handoverEvery  = 3 * time.Second
	handoverMaxAge = time.Minute // older pools are of no use, because their ports may belong to other apps
)

// Run keeps a copy of the leader's pools and polls, until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	for pause := handoverEvery; retry.Sleep(ctx, pause) == nil; {
		began := time.Now()
		s.CopyHandover(ctx)
		pause = min(max(handoverEvery, 50*time.Since(began)), handoverMaxAge/4) // a large fleet's copy takes longer
	}
	return nil
}

// CopyHandover updates that copy once. After a failure, the old one stays.
func (s *Service) CopyHandover(ctx context.Context) {
	if t := s.leaderTerm(); t != nil {
		s.handover.Store(t.handover())
		return
	}
	if !s.hasHosts() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, poolsWithin)
	defer cancel()
	said, err := replica.CallLeader(ctx, s.replica, s.replica.Region, rpc.RouteIngressHandover, rpc.None{})
	if err != nil {
		s.replica.Logger.Debug("cannot copy the leader's endpoints", "err", err)
		return
	}
	s.handover.Store(&said)
}

func (s *Service) hasHosts() bool {
	return slices.ContainsFunc(s.replica.Apps(), func(a *starling.App) bool { return len(a.HostsAt) > 0 })
}

func (s *Service) serveHandover(_ context.Context, c *rpcapi.Caller, _ rpc.None) (rpc.IngressHandover, error) {
	return *s.termOf(c.Term).handover(), nil
}

func (t *Term) handover() *rpc.IngressHandover {
	out := &rpc.IngressHandover{Regions: map[string]map[string]rpc.AppPools{}, Polls: *t.polls.Load()}
	for _, region := range t.s.replica.LiveRegions(t.s.replica.View()) {
		told := cmp.Or(t.regionPools(region).told.Load(), &toldPools{t.inherited.Regions[region], t.state.Since})
		if t.now().Sub(told.at) < handoverMaxAge {
			out.Regions[region] = told.apps
		}
	}
	return out
}

// NoteIngressPoll implements httpapi.AppIO.
func (s *Service) NoteIngressPoll(client string) {
	for t := s.leaderTerm(); t != nil; {
		if old := t.polls.Load(); t.polls.CompareAndSwap(old, new(old.With(client, t.now()))) {
			return
		}
	}
}

// IngressPolls is empty unless this server leads, and an app has host names.
func (s *Service) IngressPolls() ingress.Polls {
	if t := s.leaderTerm(); t != nil && len(*t.polls.Load()) > 0 && s.hasHosts() {
		return *t.polls.Load()
	}
	return nil
}

// Warnings names the ingresses that have stopped polling.
func (s *Service) Warnings() []starling.Warning {
	return s.IngressPolls().Warnings(s.replica.StateTime())
}
