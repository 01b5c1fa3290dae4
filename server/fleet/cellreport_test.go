package fleet_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/starlingdeploy/starling/internal/cluster/cell"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestCellsAreCountedByTheirSpeakers(t *testing.T) {
	f := servertest.NewCellFleet(t, 4, 6) // m0 to m3, and m4, m5
	if f.Tickets[3].Cell != f.Tickets[0].Cell || f.Tickets[4].Cell == f.Tickets[0].Cell {
		t.Fatalf("%+v", f.Tickets)
	}
	if _, ok := f.Counts(); ok {
		t.Error("a new leader reports before any cell has spoken")
	}
	f.Say(0, starling.MachineStaged, 0, 1, 2, 3)
	if _, ok := f.Counts(); ok {
		t.Error("a new leader reports before every cell has spoken")
	}
	f.Say(4, starling.MachineFetching, 4, 5)
	f.Want("all alive", starling.Counts{Target: 6, Staged: 4})
	r, _ := f.Term.State.ReportOn(f.FSM.View(), "web", f.Clock.Now())
	if p := r.Progress; len(p) != 21 || p[20] != 4 || p[10] != 2 || r.Fetch.Quantile(0.5) == 0 || len(r.Counts.Slowest) != 5 {
		t.Errorf("progress %v, fetch %v, slowest %+v", p, r.Fetch, r.Counts.Slowest)
	}

	f.Say(0, starling.MachineStaged, 0, 1, 2)
	f.Want("one is suspected", starling.Counts{Target: 6, Staged: 3})
	f.RepeatForGrace(0, 0, 1, 2)
	f.Say(4, starling.MachineFetching, 4, 5)
	f.Want("one is gone", starling.Counts{Target: 5, Staged: 3, Absent: 1})
	f.Must(raftfsm.TypeMachineStanding, raftfsm.MachineStanding{Name: "m3", Standing: starling.StandingDraining})
	f.Want("and drained: it is nobody's target", starling.Counts{Target: 5, Staged: 3})

	for range 11 {
		f.Clock.Advance(time.Second)
		f.Say(4, starling.MachineStaged, 4, 5)
	}
	f.Want("a silent cell is awaited", starling.Counts{Target: 5, Staged: 2})
	for range 20 {
		f.Clock.Advance(time.Second)
		f.Say(4, starling.MachineStaged, 4, 5)
	}
	f.Want("a cell that stays silent", starling.Counts{Target: 2, Staged: 2, Absent: 3})
	f.Say(1, starling.MachineStaged, 0, 1, 2)
	f.Want("it speaks again", starling.Counts{Target: 5, Staged: 5})

	_, _, err := f.Term.State.CellReport(f.FSM.View(), rpc.CellReport{Cell: f.Tickets[0].Cell, Relay: servertest.Node("us", "m4", starling.RoleMachine)}, f.Clock.Now())
	if !errors.Is(err, starling.ErrFenced) {
		t.Errorf("a machine of another cell speaks: %v", err)
	}
}

func TestMetricsOfCells(t *testing.T) {
	registry := prometheus.NewRegistry()
	b := servertest.NewBench(t, "us", func(c *server.Config) { servertest.WithCells(4)(c); c.Metrics = registry })
	f := &servertest.CellFleet{Bench: b, Term: b.Elect()}
	f.Look(f.Term)
	f.Tickets = f.Enlist(6)
	f.Look(f.Term)
	f.Clock.Advance(12 * time.Second)
	f.CellReport(f.Term, "m0", f.Tickets[0].Cell, f.SlotsOf(0, 1))
	f.Clock.Advance(time.Second)
	for name, want := range map[string]string{
		"starling_cells":                `starling_cells{state="heard"} 1` + "\n" + `starling_cells{state="silent"} 1`,
		"starling_machines":             `starling_machines{state="alive"} 2` + "\n" + `starling_machines{state="missing"} 4`,
		"starling_cell_reports_total":   "starling_cell_reports_total 1",
		"starling_cell_silence_seconds": "starling_cell_silence_seconds 13",
	} {
		got := metricText(t, registry, name)
		if got != want {
			t.Errorf("%s\n%s\nwant\n%s", name, got, want)
		}
	}
}

// metricText is one metric as prometheus reads it, without its help.
func metricText(t *testing.T, g prometheus.Gatherer, name string) string {
	t.Helper()
	all, err := g.Gather()
	if err != nil {
		t.Fatal(err)
	}
	var lines []string
	for _, f := range all {
		for _, m := range f.Metric {
			if f.GetName() != name {
				continue
			}
			var labels []string
			for _, l := range m.Label {
				labels = append(labels, fmt.Sprintf("%s=%q", l.GetName(), l.GetValue()))
			}
			if text := strings.Join(labels, ","); text != "" {
				lines = append(lines, fmt.Sprintf("%s{%s} %v", name, text, m.GetGauge().GetValue()+m.GetCounter().GetValue()))
			} else {
				lines = append(lines, fmt.Sprintf("%s %v", name, m.GetGauge().GetValue()+m.GetCounter().GetValue()))
			}
		}
	}
	return strings.Join(lines, "\n")
}

func TestACellThatStaysSilentIsAbsentInTheEnd(t *testing.T) {
	f := servertest.NewCellFleet(t, 4, 6)
	f.Say(0, starling.MachineStaged, 0, 1, 2, 3)
	f.Clock.Advance(rpc.CellSilentAfter - time.Second)
	f.Say(0, starling.MachineStaged, 0, 1, 2, 3)
	if _, ok := f.Counts(); ok {
		t.Error("known too soon")
	}
	f.Clock.Advance(2 * time.Second)
	f.Want("never heard", starling.Counts{Target: 4, Staged: 4, Absent: 2})
}

// The speaker dies in the middle of a deployment: until another speaks, nobody has given up the cell.
func TestASilentCellDoesNotEndADeployment(t *testing.T) {
	f := servertest.NewCellFleet(t, 4, 4)
	f.Place(f.Term, f.Goal().Artifact)
	f.Say(0, starling.MachineFetching, 0, 1, 2, 3)
	f.Run(f.Term, rpc.CellSilentAfter+10*time.Second, 500*time.Millisecond, func() bool { return f.Deployment("d1").Phase.Terminal() })
	if d := f.Deployment("d1"); d.Phase != starling.PhaseStaging || d.Machines.Absent != 0 {
		t.Fatalf("%s: %+v", d.Phase, d.Machines)
	}
	f.RepeatForGrace(1, 1, 2, 3)
	if !f.Run(f.Term, 5*time.Second, 100*time.Millisecond, func() bool { return f.Goal().Stage == starling.StageActivate }) {
		t.Fatalf("%+v", f.Deployment("d1"))
	}
	f.Say(1, starling.MachineHealthy, 1, 2, 3)
	f.Look(f.Term)
	if d := f.Deployment("d1"); d.Phase != starling.PhaseSucceeded || d.Machines.Healthy != 3 || d.Machines.Absent != 1 {
		t.Errorf("%s: %+v", d.Phase, d.Machines)
	}
}

func TestAMachineThatIsNewInItsCellIsAwaited(t *testing.T) {
	f := servertest.NewCellFleet(t, 4, 2)
	f.Say(0, starling.MachineStaged, 0, 1)
	f.Want("two", starling.Counts{Target: 2, Staged: 2})
	f.Tickets = f.Enlist(3)
	f.Want("a third", starling.Counts{Target: 3, Staged: 2})
	for range 31 {
		f.Clock.Advance(time.Second)
		f.Say(0, starling.MachineStaged, 0, 1)
	}
	f.Want("it does not come", starling.Counts{Target: 2, Staged: 2, Absent: 1})
	f.Tickets = f.Enlist(4)
	f.Want("a fourth", starling.Counts{Target: 3, Staged: 2, Absent: 1})
	f.Say(0, starling.MachineStaged, 0, 1, 3)
	f.Want("it comes", starling.Counts{Target: 3, Staged: 3, Absent: 1})
	f.Say(0, starling.MachineStaged, 0, 1)
	f.RepeatForGrace(0, 0, 1)
	f.Want("and dies: it is awaited only for the grace period", starling.Counts{Target: 2, Staged: 2, Absent: 2})
}

// A cell that has not heard of the present wave is no reason to believe that it is done.
func TestACellThatLagsBehindItsGoal(t *testing.T) {
	f := servertest.NewCellFleet(t, 4, 4)
	f.Say(0, starling.MachineHealthy, 0, 1, 2, 3)
	f.Want("before activation", starling.Counts{Target: 4, Staged: 4})
	f.Place(f.Term, f.Goal().Artifact)
	if !f.Run(f.Term, 5*time.Second, 100*time.Millisecond, func() bool { return f.Goal().Stage == starling.StageActivate }) {
		t.Fatalf("%+v", f.Deployment("d1"))
	}
	f.Want("activation is news to the cell", starling.Counts{Target: 4, Staged: 4, Due: 4})
	f.Say(0, starling.MachineHealthy, 0, 1, 2, 3)
	if f.Look(f.Term); f.Deployment("d1").Phase != starling.PhaseSucceeded {
		t.Errorf("%+v", f.Deployment("d1"))
	}
}

func TestHalvesOfACellCountOnce(t *testing.T) {
	f := servertest.NewCellFleet(t, 6, 6)
	first := cell.Rank(f.Tickets[0].Cell, []string{"m0", "m1", "m2", "m3", "m4", "m5"}, 6)
	number := func(name string) (n int) {
		if _, err := fmt.Sscanf(name, "m%d", &n); err != nil {
			t.Fatal(err)
		}
		return n
	}
	var all, one, other []int
	for i, name := range first {
		all = append(all, number(name))
		if i%2 == 0 {
			one = append(one, number(name))
		} else {
			other = append(other, number(name))
		}
	}
	f.Say(one[0], starling.MachineStaged, all...)
	f.Want("whole", starling.Counts{Target: 6, Staged: 6})
	seeds := f.Say(other[0], starling.MachineFetching, other...).Seeds
	if want := []string{fmt.Sprintf("m%d:7473", one[0])}; !slices.Equal(seeds, want) {
		t.Errorf("the other half is told of %v, want %v", seeds, want)
	}
	f.Want("the first has not noticed", starling.Counts{Target: 6, Staged: 6})
	m0, _ := f.FSM.View().Machine("m0")
	if relays := f.Term.State.Cells.RelaysFor(m0, f.Term.Now()); len(relays) != 2 || relays[1].Name != first[1] {
		t.Errorf("if the first speaker cannot be reached, the second is not asked: %v", relays)
	}
	f.Say(one[0], starling.MachineStaged, one...)
	f.Want("two halves", starling.Counts{Target: 6, Staged: 3})
	f.Say(one[0], starling.MachineStaged, all...)
	f.Want("whole again, and the other has not noticed", starling.Counts{Target: 6, Staged: 6})
	for range 5 {
		f.Clock.Advance(time.Second)
		f.Say(other[0], starling.MachineFetching, all...)
	}
	f.Want("the first one died: it is late", starling.Counts{Target: 6})
}

func TestAReportThatBuildsOnAnotherNeedsThat(t *testing.T) {
	f := servertest.NewCellFleet(t, 4, 2)
	g := f.Goal()
	say := func(seq, base uint64, apps ...rpc.CellApp) rpc.CellReportResponse {
		t.Helper()
		r := rpc.CellReport{Cell: f.Tickets[0].Cell, Relay: servertest.Node("us", "m0", starling.RoleMachine), Seq: seq, Base: base, Apps: apps}
		r.Alive.Set(f.Tickets[0].Slot)
		r.Alive.Set(f.Tickets[1].Slot)
		res, _, err := f.Term.State.CellReport(f.FSM.View(), r, f.Clock.Now())
		if err != nil {
			t.Fatal(err)
		}
		return res
	}
	app := rpc.CellApp{App: "web", Generation: g.Generation, Revision: g.Revision, Counts: starling.Counts{Target: 2, Staged: 1}}
	if !say(7, 6, app).Whole {
		t.Error("a new leader takes a part for the whole")
	}
	if say(8, 0, app).Whole {
		t.Error("the whole is asked for again")
	}
	if say(9, 8).Whole {
		t.Error("the base is not known")
	}
	f.Want("what was said before", starling.Counts{Target: 2, Staged: 1})
}

func TestWhatCellsSayIsBounded(t *testing.T) {
	f := servertest.NewCellFleet(t, 4, 2)
	g := f.Goal()
	for what, change := range map[string]func(*rpc.CellApp){
		"negative":         func(a *rpc.CellApp) { a.Counts.Staged = -1 },
		"negative unheard": func(a *rpc.CellApp) { a.Unheard = -1 },
		"progress":         func(a *rpc.CellApp) { a.Progress = starling.Progress{-5} },
		"durations":        func(a *rpc.CellApp) { a.Fetch = make(starling.Durations, 10_000) },
	} {
		a := rpc.CellApp{App: "web", Generation: g.Generation}
		change(&a)
		_, _, err := f.Term.State.CellReport(f.FSM.View(), rpc.CellReport{Cell: f.Tickets[0].Cell, Relay: servertest.Node("us", "m0"), Apps: []rpc.CellApp{a}}, f.Clock.Now())
		if !starling.IsInvalid(err) {
			t.Errorf("%s: %v", what, err)
		}
	}
	a := rpc.CellApp{App: "web", Generation: g.Generation, Revision: g.Revision, Bytes: starling.Bytes{Peer: -1, WAN: 5}, Counts: starling.Counts{Target: 2, Absent: 7}}
	f.CellReport(f.Term, "m0", f.Tickets[0].Cell, f.SlotsOf(0, 1), a)
	r, _ := f.Term.State.ReportOn(f.FSM.View(), "web", f.Clock.Now())
	if r.Counts.Absent != 0 || r.Bytes != (starling.Bytes{}) {
		t.Errorf("%+v", r)
	}
	err := f.SpeakAs("m0", rpc.CellReport{Cell: f.Tickets[0].Cell, Relay: servertest.Node("us", "m1")})
	if !starling.IsInvalid(err) {
		t.Errorf("in another's name: %v", err)
	}
}
