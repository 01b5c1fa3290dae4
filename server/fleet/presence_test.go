package fleet_test

import (
	"cmp"
	"fmt"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control/cells"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestAMachineIsNotDownBeforeItsCellCouldReport(t *testing.T) {
	f := servertest.NewCellFleet(t, 4, 3)
	want := func(when, states string) {
		t.Helper()
		f.Look(f.Term)
		got := ""
		for _, n := range f.Server.Fleet.Nodes(t.Context(), starling.NodeFilter{Role: starling.RoleMachine}) {
			got += map[[2]bool]string{{true, false}: "+", {false, true}: "?", {false, false}: "-"}[[2]bool{n.Alive, n.NotKnownYet}]
		}
		dead := f.Server.Fleet.Nodes(t.Context(), starling.NodeFilter{State: starling.NodeDead})
		if got != states || (len(dead) == 0) != (states == "???" || states == "+++") {
			t.Errorf("%s: %s with %d listed as dead, want %s", when, got, len(dead), states)
		}
	}
	want("after an election", "???")
	if f.Term.State.Informed(nil, f.Clock.Now()) {
		t.Error("the leader counts as informed")
	}
	f.Say(0, starling.MachineStaged, 0, 1)
	want("after a report", "++-")
	if now := f.Clock.Now(); !f.Term.State.Informed(nil, now) || f.Term.State.Informed([]string{"eu"}, now) || !f.Term.State.Informed([]string{"eu"}, now.Add(3*time.Second)) {
		t.Error("it must wait only for the other region, and not for long")
	}
	f.Say(0, starling.MachineStaged, 0, 1, 2)
	f.Clock.Advance(rpc.CellSilentAfter + time.Millisecond)
	want("while the cell replaces its speaker", "???")
	f.Clock.Advance(cells.SpeakWithin - rpc.CellSilentAfter)
	want("when it stays silent", "---")
	f.Term = f.Elect()
	f.Look(f.Term)
	f.Clock.Advance(cells.SpeakWithin)
	want("when it never reports to the next leader", "---")
}

func TestDrainingTheLastMachineOfAnAppIsNamed(t *testing.T) {
	f := servertest.NewCellFleet(t, 4, 4)
	f.App("pinned", func(a *starling.App) { a.Deploy.Targets = "name == m1" })
	f.Submit("d2", "pinned", f.Artifact("v2"))
	f.Look(f.Term)
	f.Say(0, starling.MachineStaged, 0, 1, 2) // m3 is down
	for _, step := range []struct {
		machine string
		cordon  bool
		want    string
	}{{"m0", true, "[]"}, {"m1", false, "[pinned]"}, {"m2", false, "[]"}, {"m0", false, "[web]"}} {
		m, err := f.Server.Fleet.SetStanding(t.Context(), "ann", starling.StandingChange{Name: step.machine, To: starling.StandingDraining, Cordon: step.cordon})
		if err != nil || fmt.Sprint(*cmp.Or(m.LastOf, new([]string))) != step.want {
			t.Errorf("%+v: %+v, %v", step, m, err)
		}
	}
}
