package fleet

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/cells"
	"github.com/starlingdeploy/starling/server/raft/replica"
)

// Nodes implements httpapi.Fleet: the members of the region's own pool and the machines
// of its roster, by name. What machines reported is known to the leader, or to their cells.
func (s *Service) Nodes(ctx context.Context, f starling.NodeFilter) []starling.NodeStatus {
	limit := cmp.Or(f.Limit, starling.MaxListedNodes)
	out := []starling.NodeStatus{}
	v, broken := s.replica.View(), s.brokenNodes()
	for n := range s.allNodes(f.After) {
		n.Fault = broken[n.Name].Fault
		markDrainingWorker(v, &n)
		if f.Matches(&n) {
			if out = append(out, n); len(out) >= limit {
				break
			}
		}
	}
	if t := s.replica.LeaderTerm(); t != nil {
		s.fill(ctx, t, out)
		if f.Disk {
			s.addFreeDisk(ctx, out)
		}
		s.markUnreachable(t, out)
		faults := t.State.HostFaults(v, t.Now())
		for i := range out {
			s.cfg.Jobs.AnnotateWorker(t, &out[i])
			broken.annotate(&out[i])
			addProblems(&out[i], faults.Of(out[i].Name), workerProblem(v, &out[i]))
		}
	}
	return out
}

// allNodes merges members and machines, those whose names come after one.
func (s *Service) allNodes(after string) iter.Seq[starling.NodeStatus] {
	return func(yield func(starling.NodeStatus) bool) {
		members := s.MemberStatuses()
		v, t := s.replica.View(), s.replica.LeaderTerm()
		next, stop := iter.Pull(v.Machines(after))
		defer stop()
		m, ok := next()
		for i := 0; i < len(members) || ok; {
			switch {
			case i < len(members) && members[i].Name <= after && after != "":
				i++
				continue
			case !ok || i < len(members) && members[i].Name < m.Name:
				if !yield(members[i]) {
					return
				}
				i++
				continue
			}
			n := s.machineStatus(t, m)
			if i < len(members) && members[i].Name == m.Name {
				n = both(members[i], n)
				i++
			}
			if !yield(n) {
				return
			}
			m, ok = next()
		}
	}
}

// both is a member of the region's pool that is a machine of its roster too.
func both(member, machine starling.NodeStatus) starling.NodeStatus {
	member.Cell, member.Standing, member.Cordoned = machine.Cell, machine.Standing, machine.Cordoned
	if !member.Has(starling.RoleMachine) {
		member.Roles = append(slices.Clone(member.Roles), starling.RoleMachine)
	}
	return member
}

func (s *Service) MemberStatuses() []starling.NodeStatus {
	members := s.replica.KnownMembers()
	out := make([]starling.NodeStatus, 0, len(members))
	var versions map[string]string
	if s.replica.Versions != nil {
		versions = s.replica.Versions()
	}
	for i := range members {
		if !slices.Equal(members[i].Roles, []starling.Role{starling.RoleMachine}) { // it only looked for servers here: its cell tells of it
			out = append(out, starling.NodeStatus{Node: members[i], Version: versions[members[i].Name]})
		}
	}
	return out
}

// machineStatus is a machine as the roster and its cell's reports show it.
func (s *Service) machineStatus(t *replica.Term, m *starling.Machine) starling.NodeStatus {
	n := starling.NodeStatus{Node: m.Node(s.replica.Region), Cell: m.Cell, Standing: m.Standing, Cordoned: m.Cordoned}
	n.Roles = []starling.Role{starling.RoleMachine}
	presence := cells.NotKnownYet // to a follower
	if t != nil {
		presence = t.State.Cells.PresenceOf(m, t.Now())
	}
	n.Alive, n.NotKnownYet = presence == cells.Present, presence == cells.NotKnownYet
	return n
}

func (s *Service) Node(ctx context.Context, name string) (*starling.NodeDetail, error) {
	v := s.replica.View()
	m, known := v.Machine(name)
	members, t := s.MemberStatuses(), s.replica.LeaderTerm()
	i, member := slices.BinarySearchFunc(members, name, func(n starling.NodeStatus, name string) int { return cmp.Compare(n.Name, name) })
	d := &starling.NodeDetail{Machine: m}
	switch {
	case known && member:
		d.NodeStatus = both(members[i], s.machineStatus(t, m))
	case known:
		d.NodeStatus = s.machineStatus(t, m)
	case member:
		d.NodeStatus = members[i]
	default:
		err := fmt.Errorf("node %.80q: %w in region %s", name, starling.ErrNotFound, s.replica.Region)
		if v.HadMachine(name) {
			err = &starling.RemovedError{Err: err}
		}
		return nil, err
	}
	if known && m.KeepsApps() && t != nil {
		d.LastOf = s.lastOf(m)
	}
	markDrainingWorker(v, &d.NodeStatus)
	if d.Has(starling.RoleWorker) {
		d.Worker = workerStatus(v, name)
	}
	if t != nil {
		defer func() { // beside what its cell tells
			one := []starling.NodeStatus{d.NodeStatus}
			s.markUnreachable(t, one)
			d.NodeStatus = one[0]
			s.cfg.Jobs.AnnotateWorker(t, &d.NodeStatus)
			s.brokenNodes().annotate(&d.NodeStatus)
			addProblems(&d.NodeStatus, t.State.HostFaults(v, t.Now()).Of(name), workerProblem(v, &d.NodeStatus))
		}()
	}
	if d.Cell == "" {
		return d, nil
	}
	told, err := s.cellMember(ctx, name, rpc.WithReports)
	if err != nil {
		d.Unasked = err.Error()
		return d, nil
	}
	if d.Alive && told.SeenAt.IsZero() { // a new speaker has no reports yet, which must not read as an empty machine
		told.Reports = s.ownReports(ctx, told.Node)
	}
	hideFormerText(v, told.Reports)
	d.Reports = slices.DeleteFunc(told.Reports, func(r starling.MachineReport) bool {
		g, ok := v.Goal(r.App)
		return ok && g.Deleted && r.Running.IsZero() || ofStagedBuild(&r)
	})
	tellOf(&d.NodeStatus, &told)
	return d, nil
}

func (s *Service) setMachineStanding(ctx context.Context, actor string, c starling.StandingChange) (*starling.Machine, error) {
	change := raftfsm.MachineStanding{Name: c.Name, Standing: c.To, From: c.From, Unknown: c.Unknown}
	if c.To == starling.StandingDraining {
		change.Cordon, change.Evict = c.Cordon, !c.Cordon
	}
	res, err := s.replica.Propose(ctx, actor, raftfsm.TypeMachineStanding, change)
	if err != nil || !change.Evict || res.Machine == nil {
		return res.Machine, err
	}
	drained := *res.Machine
	if apps := s.lastOf(&drained); len(apps) > 0 {
		drained.LastOf = &apps
	}
	return &drained, nil
}

// lastOf lists the apps that target a machine, and for one of their processes no other of the region that may be alive.
func (s *Service) lastOf(drained *starling.Machine) (apps []string) {
	v, t := s.replica.View(), s.replica.LeaderTerm()
	isLast := func(sel starling.Selector) bool {
		last := sel.Matches(new(drained.Node(s.replica.Region)))
		for m := range v.Machines("") {
			if !last {
				break
			}
			if m.KeepsApps() && m.Name != drained.Name && sel.Matches(new(m.Node(s.replica.Region))) {
				n := s.machineStatus(t, m)
				last = !n.Alive && !n.NotKnownYet
			}
		}
		return last
	}
	for _, g := range v.Goals() {
		if !g.Artifact.IsZero() && slices.ContainsFunc(placementsOf(g), isLast) {
			apps = append(apps, g.App)
		}
	}
	return apps
}

func (s *Service) RemoveMachine(ctx context.Context, actor, name string, force bool) error {
	remove := raftfsm.MachineRemove{Name: name, Force: force, Remember: s.replica.View().MustRememberRemoval(name, s.replica.Now())}
	_, err := s.replica.Propose(ctx, actor, raftfsm.TypeMachineRemove, remove)
	return err
}
