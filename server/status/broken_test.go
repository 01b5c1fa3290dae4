package status_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/control/bounds"
	"github.com/starlingdeploy/starling/server/control/neighbours"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestBrokenMachinesAreShownEverywhere(t *testing.T) {
	registry := prometheus.NewRegistry()
	b := servertest.NewBench(t, "us", func(c *server.Config) { servertest.WithCells(100)(c); c.Metrics = registry }, servertest.USCache)
	b.Look(b.Elect())
	tickets := b.Enlist(30)
	term := b.Elect()
	b.Look(term)
	cell, _ := b.FSM.View().Cell(tickets[0].Cell)
	r := rpc.CellReport{Cell: cell.Name, Version: cell.Version, Relay: servertest.Node("us", "m0", starling.RoleMachine), Gossip: "m0:7473"}
	var full, stalled starling.Slots
	for i, ticket := range tickets {
		if r.Alive.Set(ticket.Slot); i >= 5 {
			full.Set(ticket.Slot)
		}
	}
	stalled.Set(tickets[1].Slot)
	report := func(faults map[starling.NodeFault]starling.Slots, want int) {
		t.Helper()
		r.Faults = faults
		if _, _, err := term.State.CellReport(b.FSM.View(), r, b.Clock.Now()); err != nil {
			t.Fatal(err)
		}
		region, nodes := b.Server.Status.RegionStatuses()[0], b.Server.Fleet.Nodes(t.Context(), starling.NodeFilter{State: starling.NodeBroken})
		if region.Broken != want || len(region.BrokenSamples) != min(want, starling.MaxListedBroken) || len(nodes) != want {
			t.Errorf("want %d broken nodes, got %d in the list, and %+v", want, len(nodes), region)
		}
		if got := brokenGauge(t, registry); got != want {
			t.Errorf("the gauge is %d, want %d", got, want)
		}
	}
	report(map[starling.NodeFault]starling.Slots{starling.FaultDiskFull: full, starling.FaultStalled: stalled}, 26)
	servertest.Contains(t, fmt.Sprint(b.Server.Status.Warnings()), "25 nodes are broken (the disk is full)", "and 20 more", "node m1 is broken")
	if n, err := b.Server.Fleet.Node(t.Context(), "m1"); err != nil || n.Fault != starling.FaultStalled || !strings.Contains(n.Problem, "stalled") {
		t.Errorf("%+v, %v", n, err)
	}

	batch, err := servertest.ClientOf(b.Server, servertest.Node("eu", "s1", starling.RoleServer)).Mirror(t.Context(), 0, 0, term.State.Election.Echo(b.FSM.View(), "eu"))
	if err != nil {
		t.Fatal(err)
	}
	remote := neighbours.NewDirectories()
	remote.Learn(batch, b.Clock.Now())
	if got, _ := remote.Status("us", b.Clock.Now()); got.Broken != 26 || len(got.BrokenSamples) != starling.MaxListedBroken {
		t.Errorf("another region sees %+v", got)
	}
	report(nil, 0)
}

func brokenGauge(t *testing.T, registry *prometheus.Registry) (sum int) {
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			if f.GetName() == "starling_nodes_broken" {
				sum += int(m.GetGauge().GetValue())
			}
		}
	}
	return sum
}

func TestFullDisksAreWarnedOfOnce(t *testing.T) {
	got := control.BrokenWarnings([]starling.BrokenNode{
		{Node: "w", Fault: starling.FaultDiskFull}, {Node: "c", Fault: starling.FaultDiskFull},
		{Node: "both", Role: starling.RoleCache, Fault: starling.FaultStalled}, {Node: "both", Role: starling.RoleWorker, Fault: starling.FaultStalled},
	}, []starling.Warning{{Kind: starling.WarningWorkerFull, Subject: "w"}, {Kind: starling.WarningCacheFull, Subject: "c"}})
	if len(got) != 1 || got[0].Subject != "both" {
		t.Errorf("%+v", got)
	}
}

func TestOnlyAMachinesFullDiskNamesKeep(t *testing.T) {
	for node, want := range map[starling.BrokenNode]bool{
		{Role: starling.RoleMachine, Fault: starling.FaultDiskFull}:     true,
		{Role: starling.RoleMachine, Fault: starling.FaultDiskReadOnly}: false,
		{Role: starling.RoleWorker, Fault: starling.FaultDiskFull}:      false,
	} {
		if hint := control.BrokenWarnings([]starling.BrokenNode{node}, nil)[0].Hint; strings.Contains(hint, "deploy.keep") != want {
			t.Errorf("%+v: %s", node, hint)
		}
	}
}

func TestWarningsOfOtherRegionsNameTheRegionAndCountTheRest(t *testing.T) {
	var dead []starling.Node
	for i := range bounds.MaxToldWarnings + 3 {
		dead = append(dead, servertest.Node("eu", fmt.Sprintf("w%02d", i), starling.RoleWorker))
		dead[i].Alive = false
	}
	eu, us := servertest.NewBench(t, "eu", nil, dead...), servertest.OneRegion(t, 0)
	eu.Look(eu.Elect())
	term := us.Elect()
	batch, err := servertest.ClientOf(eu.Server, servertest.Node("us", "s1", starling.RoleServer)).Mirror(t.Context(), 0, 0, term.State.Election.Echo(us.FSM.View(), "eu"))
	if err != nil {
		t.Fatal(err)
	}
	term.State.Dirs.Learn(batch, us.Clock.Now())
	servertest.Contains(t, fmt.Sprint(us.Server.Status.Warnings()),
		"`starling server force-leave w00 --region eu`", "warnings that are not listed here: 3", "`starling status --full --region eu`")
}
