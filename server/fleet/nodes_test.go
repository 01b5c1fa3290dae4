package fleet_test

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func namesOfNodes(all []starling.NodeStatus) (names []string) {
	for _, n := range all {
		names = append(names, n.Name)
	}
	return names
}

// Members of the region's pool and machines of its roster are one list.
func TestNodesOfPoolAndRoster(t *testing.T) {
	b := servertest.NewBench(t, "us", servertest.WithCells(4), servertest.Node("us", "m1", starling.RoleServer), servertest.Node("us", "z-cache", starling.RoleCache))
	term := b.Elect()
	b.Look(term)
	tickets := b.Enlist(3)
	b.Look(term)
	b.CellReport(term, "m0", tickets[0].Cell, []int{tickets[0].Slot, tickets[1].Slot})

	all := b.Server.Fleet.Nodes(t.Context(), starling.NodeFilter{})
	if got := namesOfNodes(all); !slices.Equal(got, []string{"m0", "m1", "m2", "s1", "z-cache"}) {
		t.Fatalf("%v", got)
	}
	if m1 := all[1]; m1.Cell != tickets[1].Cell || !m1.Has(starling.RoleServer) || !m1.Has(starling.RoleMachine) || m1.Standing != starling.StandingActive {
		t.Errorf("both a server and a machine: %+v", m1)
	}
	if !all[0].Alive || all[2].Alive {
		t.Errorf("the cell sees m0 and m1, not m2: %+v", all)
	}
	for what, ask := range map[string]struct {
		f    starling.NodeFilter
		want []string
	}{
		"a page":   {starling.NodeFilter{Limit: 2}, []string{"m0", "m1"}},
		"the next": {starling.NodeFilter{After: "m1", Limit: 2}, []string{"m2", "s1"}},
		"the last": {starling.NodeFilter{After: "s1"}, []string{"z-cache"}},
		"a cell":   {starling.NodeFilter{Cell: tickets[0].Cell, State: starling.NodeDead}, []string{"m2"}},
		"servers":  {starling.NodeFilter{Role: starling.RoleServer}, []string{"m1", "s1"}},
	} {
		if got := namesOfNodes(b.Server.Fleet.Nodes(t.Context(), ask.f)); !slices.Equal(got, ask.want) {
			t.Errorf("%s: %v, want %v", what, got, ask.want)
		}
	}
	if cells := b.Server.Fleet.Cells(); len(cells) != 1 || cells[0].Alive != 2 || !slices.Equal(cells[0].Speakers, []string{"m0"}) || cells[0].SilentMS != 0 {
		t.Errorf("%+v", cells)
	}
	if rs := b.Server.Status.RegionStatuses(); rs[0].Machines != 2 { // m0, m1
		t.Errorf("%d machines", rs[0].Machines)
	}
	b.Depose()
	term = b.Elect()
	b.Look(term)
	if cells := b.Server.Fleet.Cells(); cells[0].SilentMS != -1 || cells[0].Alive != 0 {
		t.Errorf("a new leader has not heard the cell: %+v", cells)
	}
}

func TestDrainRevokeRemove(t *testing.T) {
	b := servertest.NewBench(t, "us", servertest.WithCells(4))
	b.Look(b.Elect())
	b.Enlist(2)
	s, ctx := b.Server, t.Context()
	m, err := s.Fleet.SetStanding(ctx, "ann", starling.StandingChange{Name: "m0", To: starling.StandingDraining})
	if err != nil || m.Standing != starling.StandingDraining {
		t.Errorf("%+v, %v", m, err)
	}
	if _, err := s.Fleet.SetStanding(ctx, "ann", starling.StandingChange{Name: "m0", To: starling.StandingActive, From: starling.StandingRevoked}); !errors.Is(err, starling.ErrConflict) {
		t.Errorf("revoke --off of one that is draining: %v", err)
	}
	if _, err := s.Fleet.SetStanding(ctx, "ann", starling.StandingChange{Name: "m0", To: starling.StandingRevoked}); err != nil {
		t.Error(err)
	}
	if d, err := s.Fleet.Node(ctx, "m0"); err != nil || d.Standing != starling.StandingRevoked || d.Cell != "" || d.Machine.Name != "m0" {
		t.Errorf("%+v, %v", d, err)
	}
	if err := s.Fleet.RemoveMachine(ctx, "ann", "m0", false); !errors.Is(err, starling.ErrConflict) {
		t.Errorf("a revoked machine: %v", err)
	}
	if err := errors.Join(s.Fleet.RemoveMachine(ctx, "ann", "m0", true), s.Fleet.RemoveMachine(ctx, "ann", "m1", false)); err != nil {
		t.Error(err)
	}
	if _, err := s.Fleet.Node(ctx, "m0"); !errors.Is(err, starling.ErrNotFound) {
		t.Errorf("removed: %v", err)
	}
	if cells := s.Fleet.Cells(); len(cells) != 0 {
		t.Errorf("an empty cell is left: %+v", cells)
	}
	events, _ := b.FSM.View().EventsAfter(0, 0, 100)
	var said []string
	for _, e := range events {
		if e.Type == starling.EventMachineStanding || e.Type == starling.EventMachineRemoved {
			said = append(said, e.Actor+": "+e.Detail)
		}
	}
	if want := []string{"ann: m0 is draining", "ann: m0 is revoked", "ann: m0", "ann: m1"}; !slices.Equal(said, want) {
		t.Errorf("events %v", said)
	}
}

// relayOf serves what a cell's relay answers.
func relayOf(t *testing.T, members ...rpc.CellMember) func(context.Context, string) (net.Conn, error) {
	t.Helper()
	mux := http.NewServeMux()
	mux.HandleFunc(rpc.RouteCellMembers, func(w http.ResponseWriter, _ *http.Request) {
		if err := json.NewEncoder(w).Encode(members); err != nil {
			t.Error(err)
		}
	})
	mux.HandleFunc(rpc.RouteCellMachine, func(w http.ResponseWriter, r *http.Request) {
		for _, m := range members {
			if m.Node.Name == r.URL.Query().Get("name") {
				if err := json.NewEncoder(w).Encode(m); err != nil {
					t.Error(err)
				}
			}
		}
	})
	relay := httptest.NewServer(mux)
	t.Cleanup(relay.Close)
	return func(ctx context.Context, _ string) (net.Conn, error) {
		var d net.Dialer
		return d.DialContext(ctx, "tcp", relay.Listener.Addr().String())
	}
}

// What a machine in a cell runs is asked of its cell.
func TestCellsTellWhatTheirMachinesRun(t *testing.T) {
	runs := starling.DigestOf([]byte("v1"))
	member := func(name string, state starling.MachineState, reason string) rpc.CellMember {
		n := servertest.Node("us", name, starling.RoleMachine)
		return rpc.CellMember{Node: n, SeenAt: servertest.NewFakeClock().Now(), Reports: []starling.MachineReport{
			{Node: name, App: "web", State: state, Running: runs, Reason: reason},
		}}
	}
	with := servertest.WithCells(4)
	b := servertest.NewBench(t, "us", func(c *server.Config) {
		with(c)
		c.DialCell = relayOf(t, member("m0", starling.MachineHealthy, ""), member("m1", starling.MachineFailed, "no disk"))
	})
	t.Cleanup(func() { b.Server.Replica.ToCells.CloseIdleConnections() })
	term := b.Elect()
	b.Look(term)
	tickets := b.Enlist(3)
	b.Look(term)
	if d, err := b.Server.Fleet.Node(t.Context(), "m1"); err != nil || !strings.Contains(d.Unasked, "is not reporting") {
		t.Errorf("nobody speaks for the cell yet: %+v, %v", d, err)
	}
	b.CellReport(term, "m0", tickets[0].Cell, []int{tickets[0].Slot, tickets[1].Slot})
	all := b.Server.Fleet.Nodes(t.Context(), starling.NodeFilter{Role: starling.RoleMachine})
	if len(all) != 3 || all[0].Running["web"] != runs || all[1].Problem != "web: no disk" || all[0].Addr == "" || all[2].Running != nil {
		t.Errorf("%+v", all)
	}
	d, err := b.Server.Fleet.Node(t.Context(), "m1")
	if err != nil || d.Unasked != "" || len(d.Reports) != 1 || d.Running["web"] != runs || d.SeenAt.IsZero() {
		t.Errorf("%+v, %v", d, err)
	}
}
