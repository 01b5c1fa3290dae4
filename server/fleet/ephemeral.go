package server

import (
	"context"
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// removeExpired removes the ephemeral machines that have left or been absent for too long.
func (t *term) removeExpired(ctx context.Context) error {
	return t.s.prune(ctx, t.actor(), t.state.Cells.Expired(t.now()))
}

func (s *Server) serveLeave(_ context.Context, c *caller, _ rpc.None) error {
	if m, ok := s.cfg.FSM.View().Machine(c.Name); ok && m.Ephemeral() {
		c.term.state.Cells.Leaving(m, c.term.now())
	}
	return nil
}

func (s *Server) prune(ctx context.Context, actor string, machines []*starling.Machine) error {
	v := s.cfg.FSM.View()
	for batch := range slices.Chunk(machines, raftfsm.MaxPrunedMachines) {
		var prune raftfsm.MachinePrune
		for _, m := range batch {
			prune.Machines = append(prune.Machines, raftfsm.PrunedMachine{Name: m.Name, Key: m.Key, Remember: v.MustRememberRemoval(m.Name, s.cfg.Now())})
		}
		if _, err := s.propose(ctx, actor, raftfsm.TypeMachinePrune, prune); err != nil {
			return err
		}
	}
	return nil
}

// RemoveMachines implements httpapi.Backend.
func (s *Server) RemoveMachines(ctx context.Context, actor string, r starling.NodeRemoval) ([]string, error) {
	if r.Selector == "" {
		return nil, starling.Invalidf("selector", "is required: use `region == %s` to select all machines that are gone", s.cfg.Region)
	}
	selector, err := starling.ParseSelector(r.Selector)
	if err != nil {
		return nil, err
	}
	t := s.leaderTerm()
	if t == nil || !t.state.Cells.Known(t.now()) {
		return nil, fmt.Errorf("%w: the leader does not know yet which machines are alive", starling.ErrUnavailable)
	}
	var gone []*starling.Machine
	names := []string{}
	for m := range s.cfg.FSM.View().Machines("") {
		n := s.machineStatus(nil, m)
		if m.Standing != starling.StandingRevoked && selector.Matches(&n.Node) && t.state.Cells.Gone(m, true, t.now()) {
			gone, names = append(gone, m), append(names, m.Name)
		}
	}
	if r.DryRun {
		return names, nil
	}
	return names, s.prune(ctx, actor, gone)
}

// checkTakeover lets an enrolment take the name of a dead ephemeral machine. Gossip needs some seconds to notice
// a death, so while the holder counts as alive the new machine is told to retry.
func (t *term) checkTakeover(holder *starling.Machine, gossip string) error {
	if t.state.Cells.Gone(holder, gossip != "" && gossip == holder.Gossip, t.now()) {
		return nil
	}
	return fmt.Errorf("%w: ephemeral machine %s at %s may still be running: waiting until it is gone, or removed with `starling node remove %s`",
		starling.ErrUnavailable, holder.Name, holder.Gossip, holder.Name)
}

// checkEphemeral refuses an ephemeral machine whose name was taken, or that was removed and has no receipt.
// Without its receipt it could return with any tags.
func checkEphemeral(v raftfsm.View, id starling.Identity, receipt *starling.Machine) error {
	_, known := v.Machine(id.Name)
	switch {
	case id.EphemeralKey.IsZero(), receipt != nil && receipt.Key == id.EphemeralKey:
	case v.Superseded(id):
		return fmt.Errorf("%w: another machine has taken the name %s: delete data_dir and enrol this one under another name", starling.ErrConflict, id.Name)
	case !known || receipt != nil:
		return fmt.Errorf("%w: ephemeral machine %s was removed: delete data_dir and enrol it again", starling.ErrConflict, id.Name)
	}
	return nil
}

// markUnreachable notes the problem of machines that their peers cannot reach.
func (t *term) markUnreachable(nodes []starling.NodeStatus) {
	names := t.state.Cells.Unreachable(t.now())
	for i := range nodes {
		if _, ok := slices.BinarySearch(names, nodes[i].Name); ok {
			nodes[i].Problem = "it is running, but its peers cannot reach it (NAT or a firewall)"
		}
	}
}
