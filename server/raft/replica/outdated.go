package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/routing/route"
)

const (
	verdictTTL     = 10 * time.Second // then a node is asked again, because it may have been upgraded
	refusalShown   = 2 * time.Minute  // longer than a refused node pauses
	verdictTimeout = 2 * time.Second
	maxVerdicts    = 4096
)

// verdicts remembers which machines and regions are outdated. Neither 0.7.0 nor an older release states its version in a
// request, so the server asks the caller for it.
type verdicts struct {
	mu     sync.Mutex
	byName map[string]verdict
}

type verdict struct {
	at  time.Time
	err error // nil: not outdated
}

// check returns the recent verdict on who, or asks for its version. If that cannot be learned, who is not refused.
func (s *verdicts) check(ctx context.Context, who string, now time.Time, version func(context.Context) string) error {
	s.mu.Lock()
	last := s.byName[who]
	s.mu.Unlock()
	if now.Sub(last.at).Abs() < verdictTTL {
		return last.err
	}
	ctx, cancel := context.WithTimeout(ctx, verdictTimeout)
	defer cancel()
	found := verdict{at: now}
	if v := version(ctx); rpc.Outdated(v) {
		found.err = fmt.Errorf("%s runs %.40s: %w", who, v, rpc.ErrOutdated)
	}
	s.record(who, found)
	return found.err
}

func (s *verdicts) record(who string, v verdict) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byName == nil || len(s.byName) >= maxVerdicts {
		s.byName = map[string]verdict{}
	}
	s.byName[who] = v
}

// Refused lists the outdated nodes and regions that have recently called this server, such as "machine m1".
func (r *Replica) Refused() (names []string) {
	r.verdicts.mu.Lock()
	defer r.verdicts.mu.Unlock()
	for who, v := range r.verdicts.byName {
		if v.err != nil && r.Now().Sub(v.at).Abs() < refusalShown {
			names = append(names, who)
		}
	}
	slices.Sort(names)
	return names
}

// CheckCaller returns rpc.ErrOutdated for a server of an outdated region, and for an outdated member of this one.
// current says that the request has rpc.HeaderProtocol.
func (r *Replica) CheckCaller(ctx context.Context, id starling.Identity, current bool) error {
	switch {
	case current && id.Region != r.Region:
		r.verdicts.record("region "+id.Region, verdict{at: r.Now()}) // spares CheckRegion its request
		return nil
	case current:
		return nil
	case id.Region != r.Region:
		return r.CheckRegion(ctx, id.Region)
	case r.Versions == nil || slices.Equal(id.Roles, []starling.Role{starling.RoleMachine}): // see CheckMachine
		return nil
	}
	return r.verdicts.check(ctx, "node "+id.Name, r.Now(), func(context.Context) string { return r.Versions()[id.Name] })
}

// CheckMachine returns rpc.ErrOutdated for an outdated member of a cell. addr is its QUIC address.
func (r *Replica) CheckMachine(ctx context.Context, name, addr string) error {
	if r.ToCells == nil {
		return nil
	}
	return r.verdicts.check(ctx, "machine "+name, r.Now(), func(ctx context.Context) string {
		m, err := rpc.NewClient(route.To(r.ToCells, addr)).CellMachine(ctx, name, rpc.NodeOnly)
		if err != nil {
			return ""
		}
		return rpc.AnnouncedVersion(&m.Node, m.Version)
	})
}

// CheckRegion returns rpc.ErrOutdated for another region whose leader is outdated.
func (r *Replica) CheckRegion(ctx context.Context, region string) error {
	return r.verdicts.check(ctx, "region "+region, r.Now(), func(ctx context.Context) string {
		w, err := route.Call(ctx, r.Router, region, rpc.RouteWhereabouts, rpc.MoveAsk{App: "any"})
		if err == nil && w.Level >= raftfsm.MinLevel || errors.Is(err, starling.ErrUnavailable) {
			return ""
		}
		// A region of 0.7.0 states a lower level too, while one of its servers is down.
		doc, _ := route.Call(ctx, r.Router, region, rpc.RouteDescription, rpc.None{})
		return doc.Info.Version
	})
}
