package fleet_test

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestResultsCountAbsentAndCordonedMachines(t *testing.T) {
	f := servertest.NewCellFleet(t, 8, 4)
	for _, name := range []string{"m1", "m2"} {
		f.Must(raftfsm.TypeMachineStanding, raftfsm.MachineStanding{Name: name, Standing: starling.StandingDraining, Cordon: true})
	}
	f.Look(f.Term)
	f.Clock.Advance(time.Minute)
	f.CellReport(f.Term, "m0", f.Tickets[0].Cell, f.SlotsOf(0, 1)) // m2 and m3 are absent
	g := *f.Goal()
	if n := f.Term.State.Cells.Count(&g, f.Clock.Now()).Counts; n.Target != 1 || n.Absent != 1 || n.Cordoned != 2 || n.AbsentLeaving != 0 {
		t.Errorf("a deployment counts %+v", n)
	}
	g.Former, g.Deploy.Targets, g.Revision = []string{g.Deploy.Targets}, starling.StoppedTargets, g.Revision+1
	if n := f.Term.State.Cells.Count(&g, f.Clock.Now()).Counts; n.Leaving.Target != 1 || n.Absent != 0 || n.Cordoned != 1 || n.AbsentLeaving != 2 {
		t.Errorf("a stop counts %+v", n)
	}
}
