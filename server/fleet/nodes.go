package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/raftnode"
)

// Nodes implements httpapi.Backend: the members of the region's own pool and the machines
// of its roster, by name. What machines reported is known to the leader, or to their cells.
func (s *Server) Nodes(ctx context.Context, f starling.NodeFilter) []starling.NodeStatus {
	limit := cmp.Or(f.Limit, starling.MaxListedNodes)
	out := []starling.NodeStatus{}
	for n := range s.allNodes(f.After) {
		if f.Matches(&n) {
			if out = append(out, n); len(out) >= limit {
				break
			}
		}
	}
	if t := s.leaderTerm(); t != nil {
		t.fill(ctx, out)
		t.markUnreachable(out)
		for i := range out {
			t.unsandboxed.tell(&out[i])
		}
	}
	return out
}

// allNodes merges members and machines, those whose names come after one.
func (s *Server) allNodes(after string) iter.Seq[starling.NodeStatus] {
	return func(yield func(starling.NodeStatus) bool) {
		members := s.memberStatuses()
		v, t := s.cfg.FSM.View(), s.leaderTerm()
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

func (s *Server) memberStatuses() []starling.NodeStatus {
	members := s.cfg.Members.Members()
	out := make([]starling.NodeStatus, 0, len(members))
	var versions map[string]string
	if s.cfg.Versions != nil {
		versions = s.cfg.Versions()
	}
	for i := range members {
		if !slices.Equal(members[i].Roles, []starling.Role{starling.RoleMachine}) { // it only looked for servers here: its cell tells of it
			out = append(out, starling.NodeStatus{Node: members[i], Version: versions[members[i].Name]})
		}
	}
	return out
}

// leaderTerm returns this server's term as the leader, nil if it does not lead.
func (s *Server) leaderTerm() *term {
	t, _ := s.leading()
	return t
}

// machineStatus is a machine as the roster and its cell's reports show it.
func (s *Server) machineStatus(t *term, m *starling.Machine) starling.NodeStatus {
	return starling.NodeStatus{
		Node: starling.Node{
			Name: m.Name, Region: s.cfg.Region, Zone: m.Zone, Rack: m.Rack, Tags: m.Tags,
			Roles: []starling.Role{starling.RoleMachine}, Alive: t != nil && t.state.Cells.Sees(m, t.now()),
		},
		Cell: m.Cell, Standing: m.Standing, Cordoned: m.Cordoned,
	}
}

func (s *Server) Node(ctx context.Context, name string) (*starling.NodeDetail, error) {
	v := s.cfg.FSM.View()
	m, known := v.Machine(name)
	members, t := s.memberStatuses(), s.leaderTerm()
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
		return nil, fmt.Errorf("node %.80q: %w in region %s", name, starling.ErrNotFound, s.cfg.Region)
	}
	if t != nil {
		defer func() { // beside what its cell tells
			one := []starling.NodeStatus{d.NodeStatus}
			t.markUnreachable(one)
			d.NodeStatus = one[0]
			t.unsandboxed.tell(&d.NodeStatus)
		}()
	}
	if d.Cell == "" {
		return d, nil
	}
	told, err := s.cellMember(ctx, name)
	if err != nil {
		d.Unasked = err.Error()
		return d, nil
	}
	d.Reports = slices.DeleteFunc(told.Reports, func(r starling.MachineReport) bool {
		g, ok := v.Goal(r.App)
		return ok && g.Deleted && r.Running.IsZero()
	})
	tellOf(&d.NodeStatus, &told)
	return d, nil
}

func (s *Server) SetStanding(ctx context.Context, actor string, c starling.StandingChange) (*starling.Machine, error) {
	change := raftfsm.MachineStanding{Name: c.Name, Standing: c.To, From: c.From, Unknown: c.Unknown}
	if c.To == starling.StandingDraining {
		change.Cordon, change.Evict = c.Cordon, !c.Cordon
	}
	res, err := s.propose(ctx, actor, raftfsm.TypeMachineStanding, change)
	return res.Machine, err
}

func (s *Server) RemoveMachine(ctx context.Context, actor, name string, force bool) error {
	remove := raftfsm.MachineRemove{Name: name, Force: force, Remember: s.cfg.FSM.View().MustRememberRemoval(name, s.cfg.Now())}
	_, err := s.propose(ctx, actor, raftfsm.TypeMachineRemove, remove)
	if remove.Remember && errors.Is(err, raftnode.ErrServerTooOld) {
		remove.Remember = false
		_, err = s.propose(ctx, actor, raftfsm.TypeMachineRemove, remove)
	}
	return err
}

func (s *Server) Cells() []starling.CellStatus {
	out := []starling.CellStatus{}
	t := s.leaderTerm()
	for _, c := range s.cfg.FSM.View().Cells() {
		st := starling.CellStatus{Cell: *c, SilentMS: -1}
		if t != nil {
			t.state.Cells.Tell(&st, t.now())
		}
		out = append(out, st)
	}
	return out
}

func (s *Server) RotateCells(ctx context.Context, actor, cell string, all bool) error {
	_, err := s.propose(ctx, actor, raftfsm.TypeCellRotate, raftfsm.CellRotate{Cell: cell, All: all})
	return err
}

func (s *Server) CreateJoinToken(ctx context.Context, actor string, n starling.NewJoinToken) (*starling.IssuedJoinToken, error) {
	if s.cfg.Enrolment == nil || s.cfg.CA == nil {
		return nil, fmt.Errorf("server %s has no enrolment authority, so no machine could use a join token: create one with starling tls ca enrol and set it in tls { enrol_cert, enrol_key }: %w",
			s.cfg.Name, starling.ErrConflict)
	}
	if n.TTL < 0 || n.TTL.D() > raftfsm.MaxJoinTokenLife {
		return nil, starling.Invalidf("ttl", "%s is not between 0 and %d days", n.TTL, raftfsm.MaxJoinTokenLife/(24*time.Hour))
	}
	if n.Uses < 0 {
		return nil, starling.Invalidf("uses", "%d machines: use 1 to %d", n.Uses, starling.MaxMachinesPerRegion)
	}
	id, err := s.newID("jt-")
	if err != nil {
		return nil, err
	}
	text := starling.JoinTokenText{ID: id, CA: s.cfg.CA()}
	if _, err := io.ReadFull(s.cfg.Rand, text.Secret[:]); err != nil {
		return nil, fmt.Errorf("generate a secret: %w", err)
	}
	k := starling.JoinToken{
		ID: id, Name: n.Name, Hash: text.Hash(), Zone: n.Zone, Tags: n.Tags, RemoveAfter: n.RemoveAfter, Roles: n.Roles, Sealed: n.Sealed,
		MaxUses: cmp.Or(n.Uses, starling.DefaultJoinTokenUses),
	}
	ttl := starling.DefaultJoinTokenTTL
	if k.Privileged() {
		ttl = starling.DefaultHostTokenTTL
	}
	k.ExpiresAt = s.stateTime().UTC().Add(cmp.Or(n.TTL.D(), ttl))
	if err := s.checkPrivileged(&k); err != nil {
		return nil, err
	}
	res, err := s.propose(ctx, actor, raftfsm.TypeJoinTokenCreate, raftfsm.JoinTokenCreate{Token: k})
	if err != nil {
		return nil, err
	}
	return &starling.IssuedJoinToken{JoinToken: *res.JoinToken, Text: text.Text()}, nil
}

func (s *Server) JoinTokens() []*starling.JoinToken { return s.cfg.FSM.View().JoinTokens() }

func (s *Server) RevokeJoinToken(ctx context.Context, actor, id string) error {
	_, err := s.propose(ctx, actor, raftfsm.TypeJoinTokenRevoke, raftfsm.JoinTokenRevoke{ID: id})
	return err
}
