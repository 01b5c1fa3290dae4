package fleet

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/cells"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

const maxDoubted = 256 // machines that are waited for so

const moveWithin = 20 * time.Second // that a cell may take to see that a member is gone from where it was

// serveRegister gives a machine with a certificate its place in a cell. One that is as it
// was recorded costs nothing.
func (s *Service) serveRegister(ctx context.Context, c *rpcapi.Caller, req rpc.RegisterRequest) (rpc.Ticket, error) {
	if req.Name != c.Name {
		return rpc.Ticket{}, fmt.Errorf("%s cannot register machine %.80q: %w", c, req.Name, starling.ErrForbidden)
	}
	facts := raftfsm.MachineFacts{Name: req.Name, Zone: req.Zone, Rack: req.Rack, Tags: req.Tags, Gossip: req.Gossip}
	lost, err := s.lostEnrolment(c.Name, req.Receipt)
	if err != nil {
		s.replica.Logger.Warn("ignoring an invalid enrolment receipt", "machine", c.Name, "err", err)
	}
	if err := checkEphemeral(s.replica.View(), c.Identity, lost); err != nil {
		return rpc.Ticket{}, err
	}
	if err := checkNotReplaced(s.replica.View(), &req); err != nil && lost == nil {
		return rpc.Ticket{}, err
	}
	t, err := s.register(ctx, c.Term, facts, req.Addr, lost)
	if lost != nil && errors.Is(err, starling.ErrConflict) { // a conflict would end the agent
		return rpc.Ticket{}, fmt.Errorf("%w: cannot restore the enrolment of %s: %v", starling.ErrUnavailable, c.Name, err)
	}
	if err != nil {
		return rpc.Ticket{}, err
	}
	c.Term.State.Cells.Registered(c.Name, req.Unreachable, c.Term.Now())
	return t, nil
}

// register records a machine. addr is its QUIC address, or empty if it did not tell.
func (s *Service) register(ctx context.Context, t *replica.Term, facts raftfsm.MachineFacts, addr string, lost *starling.Machine) (rpc.Ticket, error) {
	command := raftfsm.MachineRegister{MachineFacts: facts, Max: s.replica.CellMax, Lost: lost}
	v := s.replica.View()
	m, same := v.Registered(&command)
	if same && m.Cell != "" {
		return s.ticket(t, v, m)
	}
	if err := s.onlyOne(ctx, t, &facts, addr); err != nil {
		return rpc.Ticket{}, err
	}
	res, err := s.replica.Propose(ctx, "machine:"+facts.Name, raftfsm.TypeMachineRegister, command)
	if err != nil {
		return rpc.Ticket{}, err
	}
	return s.ticket(t, s.replica.View(), res.Machine)
}

// onlyOne refuses a machine that calls from another address than the one by which its cell
// sees it alive: one of the two is a copy. It may only just have moved: then the cell soon
// ceases to see it there, or sees it at the new address.
func (s *Service) onlyOne(ctx context.Context, t *replica.Term, facts *raftfsm.MachineFacts, addr string) error {
	m, ok := s.replica.View().Machine(facts.Name)
	if !ok || m.Gossip == facts.Gossip || m.Gossip == "" || t.State.Cells.PresenceOf(m, t.Now()) != cells.Present {
		return nil
	}
	select {
	case s.doubted <- struct{}{}:
		defer func() { <-s.doubted }()
	default:
		return fmt.Errorf("too many machines are connecting from new addresses at once: %w", starling.ErrUnavailable)
	}
	began, originalSpoke := t.Now(), false
	for t.Now().Sub(began) < moveWithin {
		if err := retry.Sleep(ctx, replica.DecideEvery); err != nil {
			return fmt.Errorf("machine %s is connecting from a different address: %w: %w", m.Name, starling.ErrUnavailable, err)
		}
		if t.State.Cells.PresenceOf(m, t.Now()) != cells.Present {
			return nil
		}
		originalSpoke = originalSpoke || t.State.Cells.SpeaksFromRecordedAddress(m, began.Add(time.Second))
	}
	if !originalSpoke && addr != "" {
		switch seen, err := s.askCell(ctx, t, m, rpc.NodeOnly); {
		case err != nil:
			return fmt.Errorf("%w: cannot query the cell for the address of machine %s: %v", starling.ErrUnavailable, m.Name, err)
		case seen.Node.Addr == addr:
			return nil
		}
	}
	return fmt.Errorf("another machine answers as %s at %s: if this is a copy of its disk, delete data_dir and enrol it again: %w",
		m.Name, m.Gossip, starling.ErrConflict)
}

// ticket tells a machine its place. t may be nil: then it is not known who in its cell is alive.
func (s *Service) ticket(t *replica.Term, v raftfsm.View, m *starling.Machine) (rpc.Ticket, error) {
	cell, ok := v.Cell(m.Cell)
	if !ok {
		return rpc.Ticket{}, fmt.Errorf("cell %.80q of machine %s: %w", m.Cell, m.Name, starling.ErrUnavailable)
	}
	key, err := s.cellKey(cell)
	if err != nil {
		return rpc.Ticket{}, err
	}
	out := rpc.Ticket{
		Region: s.replica.Region, Cell: cell.Name, Slot: m.Slot, Version: cell.Version, Tags: rpc.TicketTags(m),
		Key: key, KeyEpoch: cell.KeyEpoch, Servers: []string{}, Ephemeral: m.Ephemeral(),
	}
	if out.Receipt, err = s.signReceipt(m); err != nil {
		return rpc.Ticket{}, err
	}
	if t != nil {
		out.Seeds = t.State.Cells.Speakers(m)
	}
	for _, addr := range spread(v, m) {
		if !slices.Contains(out.Seeds, addr) && len(out.Seeds) < rpc.MaxTicketSeeds {
			out.Seeds = append(out.Seeds, addr)
		}
	}
	if d := v.Directory(); d != nil {
		out.Servers = append(out.Servers, d.Servers...)
	}
	return out, nil
}

// spread lists addresses of members of a machine's cell, others for each machine: none of
// them is asked by all.
func spread(v raftfsm.View, m *starling.Machine) []string {
	var all []string
	self := 0
	for o := range v.MachinesOf(m.Cell) {
		switch {
		case o.Name == m.Name:
			self = len(all)
		case o.Gossip != "":
			all = append(all, o.Gossip)
		}
	}
	var out []string
	n := min(len(all), rpc.MaxTicketSeeds)
	for i := range n {
		out = append(out, all[(self+i*len(all)/n)%len(all)])
	}
	return out
}
