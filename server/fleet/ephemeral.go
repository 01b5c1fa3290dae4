package fleet

import (
	"context"
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/raft/replica"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

// removeExpired removes the ephemeral machines that have left or been absent for too long.
func (s *Service) removeExpired(ctx context.Context, t *replica.Term) error {
	return s.prune(ctx, t.Actor(), t.State.Cells.Expired(t.Now()))
}

func (s *Service) serveLeave(_ context.Context, c *rpcapi.Caller, _ rpc.None) error {
	if m, ok := s.replica.View().Machine(c.Name); ok && m.Ephemeral() {
		c.Term.State.Cells.Leaving(m, c.Term.Now())
	}
	return nil
}

func (s *Service) prune(ctx context.Context, actor string, machines []*starling.Machine) error {
	v := s.replica.View()
	for batch := range slices.Chunk(machines, raftfsm.MaxPrunedMachines) {
		var prune raftfsm.MachinePrune
		for _, m := range batch {
			prune.Machines = append(prune.Machines, raftfsm.PrunedMachine{Name: m.Name, Key: m.Key, Remember: v.MustRememberRemoval(m.Name, s.replica.Now())})
		}
		if _, err := s.replica.Propose(ctx, actor, raftfsm.TypeMachinePrune, prune); err != nil {
			return err
		}
	}
	return nil
}

// RemoveMachines implements httpapi.Fleet.
func (s *Service) RemoveMachines(ctx context.Context, actor string, r starling.NodeRemoval) ([]string, error) {
	if r.Selector == "" {
		return nil, starling.Invalidf("selector", "is required: use `region == %s` to select all machines that are gone", s.replica.Region)
	}
	selector, err := starling.ParseSelector(r.Selector)
	if err != nil {
		return nil, err
	}
	t := s.replica.LeaderTerm()
	if t == nil || !t.State.Cells.Known(t.Now()) {
		return nil, fmt.Errorf("%w: the leader does not know yet which machines are alive", starling.ErrUnavailable)
	}
	var gone []*starling.Machine
	names := []string{}
	for m := range s.replica.View().Machines("") {
		n := s.machineStatus(nil, m)
		if m.Standing != starling.StandingRevoked && selector.Matches(&n.Node) && t.State.Cells.Gone(m, true, t.Now()) {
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
func (s *Service) checkTakeover(t *replica.Term, holder *starling.Machine, gossip string) error {
	if t.State.Cells.Gone(holder, gossip != "" && gossip == holder.Gossip, t.Now()) {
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
