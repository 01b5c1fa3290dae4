package fleet

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/appio"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/route"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

const AccountWithin = 5 * time.Second // that a machine may take to give an account

// MachineNode finds a machine of this region: in the region's own gossip, or by its cell.
func (s *Service) MachineNode(ctx context.Context, name string) (starling.Node, error) {
	members := s.replica.Members.Members()
	i := slices.IndexFunc(members, func(n starling.Node) bool { return n.Name == name && n.Has(starling.RoleMachine) })
	if i >= 0 {
		return members[i], nil
	}
	m, err := s.cellMember(ctx, name, rpc.NodeOnly)
	return m.Node, err
}

// cellMember asks a machine's cell for it and what it last reported.
func (s *Service) cellMember(ctx context.Context, name string, detail rpc.MemberDetail) (rpc.CellMember, error) {
	m, ok := s.replica.View().Machine(name)
	if !ok || m.Cell == "" {
		return rpc.CellMember{}, fmt.Errorf("region %s has no machine %.80q: %w", s.replica.Region, name, starling.ErrNotFound)
	}
	ctx, cancel := context.WithTimeout(ctx, AccountWithin)
	defer cancel()
	if t := s.replica.LeaderTerm(); t != nil {
		return s.askCell(ctx, t, m, detail)
	}
	client := rpc.NewClient(s.replica.Router.ToLeader(s.replica.Region))
	return client.Member(ctx, name, detail)
}

// askCell asks those who report for a cell, one after the other, those first who see the machine.
func (s *Service) askCell(ctx context.Context, t *replica.Term, m *starling.Machine, detail rpc.MemberDetail) (rpc.CellMember, error) {
	if s.replica.ToCells == nil {
		return rpc.CellMember{}, fmt.Errorf("server %s cannot query machines: %w", s.replica.Name, starling.ErrUnavailable)
	}
	relays := t.State.Cells.RelaysFor(m, t.Now())
	if len(relays) == 0 {
		return rpc.CellMember{}, fmt.Errorf("cell %s of machine %s is not reporting: %w", m.Cell, m.Name, starling.ErrUnavailable)
	}
	var errs []error
	for _, relay := range relays {
		client := rpc.NewClient(route.To(s.replica.ToCells, relay.Addr))
		one, cancel := context.WithTimeout(ctx, appio.AskWithin)
		member, err := client.CellMachine(one, m.Name, detail)
		cancel()
		if err == nil {
			return member, nil
		}
		errs = append(errs, fmt.Errorf("query machine %s about %s: %w", relay.Name, m.Name, err))
	}
	return rpc.CellMember{}, errors.Join(errs...)
}

// ownReports asks a machine for its reports. It returns none if the machine cannot be reached from here.
func (s *Service) ownReports(ctx context.Context, n starling.Node) []starling.MachineReport {
	if s.replica.ToCells == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, appio.AskWithin)
	defer cancel()
	own, err := rpc.NewClient(route.To(s.replica.ToCells, n.Addr)).CellMachine(ctx, n.Name, rpc.WithReports)
	if err != nil {
		s.replica.Logger.Debug("cannot query a machine", "machine", n.Name, "error", err)
	}
	return own.Reports
}

func (s *Service) serveMember(ctx context.Context, c *rpcapi.Caller, _ rpc.None) (rpc.CellMember, error) {
	name := c.Query.Get("name")
	m, ok := s.replica.View().Machine(name)
	if !ok || m.Cell == "" {
		return rpc.CellMember{}, fmt.Errorf("region %s has no machine %.80q: %w", s.replica.Region, name, starling.ErrNotFound)
	}
	return s.askCell(ctx, c.Term, m, rpc.MemberDetail(c.Query.Get("detail")))
}

// DeploymentCells implements httpapi.Fleet: how the cells of the regions that take part
// stand, or those of one region. What a region that cannot be asked has is left out, unless
// it is the one.
func (s *Service) DeploymentCells(ctx context.Context, id, region string) ([]starling.CellProgress, error) {
	d, ok := s.replica.Deployment(id)
	if !ok {
		return nil, fmt.Errorf("deployment %.80q: %w", id, starling.ErrNotFound)
	}
	if region != "" && !control.TakesPart(d, region) {
		return nil, fmt.Errorf("region %.80q is not part of deployment %s: %w", region, d.ID, starling.ErrNotFound)
	}
	parts := make([][]starling.CellProgress, len(d.Regions))
	errs := make([]error, len(d.Regions))
	var wg sync.WaitGroup
	for i, p := range d.Regions {
		if region == "" || region == p.Name {
			wg.Go(func() { parts[i], errs[i] = s.cellsIn(ctx, p.Name, d.ID) })
		}
	}
	wg.Wait()
	out := slices.Concat([]starling.CellProgress{}, slices.Concat(parts...))
	if err := errors.Join(errs...); region != "" || len(out) == 0 {
		return out, err
	}
	return out, nil
}

func (s *Service) cellsIn(ctx context.Context, region, id string) ([]starling.CellProgress, error) {
	if t := s.replica.LeaderTerm(); t != nil && region == s.replica.Region {
		return t.State.DeploymentCells(s.replica.View(), id, t.Now())
	}
	ctx, cancel := context.WithTimeout(ctx, AccountWithin)
	defer cancel()
	client := rpc.NewClient(s.replica.Router.ToLeader(region))
	return client.Cells(ctx, id)
}

func (s *Service) serveCells(_ context.Context, c *rpcapi.Caller, _ rpc.None) ([]starling.CellProgress, error) {
	return c.Term.State.DeploymentCells(s.replica.View(), c.Query.Get("deployment"), c.Term.Now())
}
