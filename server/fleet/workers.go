package fleet

import (
	"context"
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// SetStanding implements httpapi.Fleet. On a node with both roles, a cordon or drain applies to the machine unless
// c.Worker is set, and undoing it applies to both.
func (s *Service) SetStanding(ctx context.Context, actor string, c starling.StandingChange) (*starling.Machine, error) {
	v := s.replica.View()
	_, isMachine := v.Machine(c.Name)
	_, draining := v.DrainingWorker(c.Name)
	isWorker := draining || slices.ContainsFunc(s.replica.Members.Members(), func(n starling.Node) bool {
		return n.Name == c.Name && n.Has(starling.RoleWorker)
	})
	switch {
	case c.To == starling.StandingRevoked, c.From == starling.StandingRevoked:
	case c.Worker && !isWorker:
		return nil, fmt.Errorf("worker %.80q: %w in region %s", c.Name, starling.ErrNotFound, s.replica.Region)
	case c.Worker, isWorker && !isMachine:
		return s.setWorkerStanding(ctx, actor, c)
	case draining && c.To == starling.StandingActive:
		if _, err := s.setWorkerStanding(ctx, actor, c); err != nil {
			return nil, err
		}
	}
	return s.setMachineStanding(ctx, actor, c)
}

func (s *Service) setWorkerStanding(ctx context.Context, actor string, c starling.StandingChange) (*starling.Machine, error) {
	change := raftfsm.WorkerStanding{Name: c.Name, Standing: c.To, Cordon: c.Cordon && c.To == starling.StandingDraining}
	if _, draining := s.replica.View().DrainingWorker(c.Name); draining || c.To != starling.StandingActive { // a command raises the log's level
		if _, err := s.replica.Propose(ctx, actor, raftfsm.TypeWorkerStanding, change); err != nil {
			return nil, err
		}
	}
	return &starling.Machine{Name: c.Name, Standing: change.Standing, Cordoned: change.Cordon, Worker: true}, nil
}

// markDrainingWorker shows a worker's standing. A node that is also a machine keeps the machine's.
func markDrainingWorker(v raftfsm.View, n *starling.NodeStatus) {
	if !n.Has(starling.RoleWorker) || n.Standing != "" {
		return
	}
	if w, ok := v.DrainingWorker(n.Name); ok {
		n.Standing, n.Cordoned = w.Standing, w.Cordon
	}
}

// workerProblem describes the standing that markDrainingWorker cannot show, or returns "".
func workerProblem(v raftfsm.View, n *starling.NodeStatus) string {
	if w, ok := v.DrainingWorker(n.Name); ok && n.Has(starling.RoleMachine) {
		return "its worker is " + w.Text()
	}
	return ""
}

func workerStatus(v raftfsm.View, name string) *starling.WorkerStatus {
	status := &starling.WorkerStatus{Standing: starling.StandingActive, Jobs: v.JobsOf(name)}
	if w, ok := v.DrainingWorker(name); ok {
		status.Standing, status.Cordoned = w.Standing, w.Cordon
	}
	return status
}
