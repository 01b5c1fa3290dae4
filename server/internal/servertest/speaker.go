package servertest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/internal/cluster/cell"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Speaker is a machine that speaks for its cell over the wire. All its members are alive.
type Speaker struct {
	W     *World
	Node  starling.Node
	alone bool                                                          // it sees no other member, and speaks for itself
	Stand func(machine string, g *starling.Goal) starling.MachineReport // how a member stands with a goal
	state atomic.Pointer[starling.MachineState]                         // of all members that stand may go by
	seq   uint64
	base  uint64
	Have  rpc.FeedCursor
	feed  rpc.Feed
	names rpc.Roster
}

func (s *Speaker) Is(state starling.MachineState) { s.state.Store(&state) }

// Alike reports all members in the same state for every goal.
func (s *Speaker) Alike(_ string, g *starling.Goal) starling.MachineReport {
	return starling.MachineReport{State: *s.state.Load()}
}

// TellServers answers servers' queries about members.
func (s *Speaker) TellServers(w http.ResponseWriter, r *http.Request) {
	id, ok := starling.IdentityFrom(r.Context())
	if !ok || !id.Has(starling.RoleServer) {
		rpc.WriteProblem(w, fmt.Errorf("%s: %w", id, starling.ErrForbidden))
		return
	}
	_ = rpc.WriteJSON(w, r, rpc.CellMember{Node: Node(s.Node.Region, r.URL.Query().Get("name"), starling.RoleMachine)}) // never fails
}

// Speak reads the feed, and sends the cell's report.
func (s *Speaker) Speak(ctx context.Context, _ starling.Node, c *rpc.Client) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second) // a server may hang
	defer cancel()
	news, err := c.Feed(ctx, s.Have, 400*time.Millisecond)
	if err != nil {
		return err
	}
	if news.Signed != nil {
		var signed rpc.SignedFeed
		if err := errors.Join(json.Unmarshal(news.Signed, &signed), json.Unmarshal(signed.Payload, &s.feed)); err != nil {
			return err
		}
		s.Have.Index, s.Have.Reign = s.feed.Index, s.feed.Reign
	}
	if news.Cell.Roster != nil {
		s.names, s.Have.Version = news.Cell.Roster, news.Cell.Version
	}
	s.seq++
	r := rpc.CellReport{Cell: s.Have.Cell, Version: s.Have.Version, Relay: s.Node, Gossip: s.Node.Name + ":7473", Seq: s.seq, Base: s.base}
	tally := cell.NewTally(s.Node.Region)
	var nodes []starling.Node
	for slot, name := range s.names {
		if name != "" && (!s.alone || name == s.Node.Name) {
			nodes = append(nodes, Node(s.Node.Region, name, starling.RoleMachine))
			r.Alive.Set(slot)
		}
	}
	slices.SortFunc(nodes, func(a, b starling.Node) int { return slices.Compare([]byte(a.Name), []byte(b.Name)) })
	tally.SetMembers(nodes)
	for _, g := range s.feed.Goals {
		for _, n := range nodes {
			m := s.Stand(n.Name, g)
			m.Node, m.App, m.Generation = n.Name, g.App, g.Generation
			if m.State == starling.MachineStaged && Due(g, n.Region, n.Name) {
				m.State = starling.MachineHealthy
			}
			if _, err := tally.Record(m, time.Now()); err != nil {
				return err
			}
		}
		app, _ := tally.Count(g, time.Now())
		r.Apps = append(r.Apps, app)
	}
	res, err := c.ReportCell(ctx, r)
	if err != nil {
		return err
	}
	if s.base = s.seq; res.Whole {
		s.base = 0
	}
	return nil
}

// Due applies the agent's rule for when to switch to one of the tests' machines.
func Due(g *starling.Goal, region, machine string) bool {
	return appstate.Due(g, new(Node(region, machine, starling.RoleMachine)), g.Stopped())
}
