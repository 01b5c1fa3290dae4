package cells

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestARemovedMachineIsNotHealthyForAnother(t *testing.T) {
	c := &cellState{machines: []*starling.Machine{{Name: "stays", Standing: starling.StandingActive}, nil}}
	var alive starling.Slots
	alive.Set(0)
	alive.Set(1)
	all, err := starling.StoredSelector("")
	if err != nil {
		t.Fatal(err)
	}
	g := &starling.Goal{Stage: starling.StageActivate, Cutoff: starling.CutoffAll}
	for said, want := range []int{0, 0, 1} {
		old := &rpc.CellApp{Counts: starling.Counts{Target: 2, Staged: 2, Due: said, Healthy: said}}
		if n := c.behind(alive, old, g, all).Counts; n.Target != 1 || n.Staged != 1 || n.Healthy != want || n.Settled() != (want == 1) {
			t.Errorf("%d of 2 were healthy before one was removed: %+v", said, n)
		}
	}
}

func TestAChangingRosterAwaitsNoNewcomer(t *testing.T) {
	submitted := time.Unix(1000, 0)
	machine := func(name string, age time.Duration) *starling.Machine {
		return &starling.Machine{Name: name, Standing: starling.StandingActive, RemoveAfter: starling.Duration(time.Minute), EnrolledAt: submitted.Add(-age)}
	}
	c := &cellState{machines: []*starling.Machine{machine("old", time.Hour), machine("new", -time.Second)}}
	var alive starling.Slots
	alive.Set(0)
	alive.Set(1)
	g := &starling.Goal{Stage: starling.StageActivate, Cutoff: starling.CutoffAll, Revision: 2, Deadline: submitted}
	report := &rpc.CellApp{Revision: 2, Counts: starling.Counts{Target: 1, Staged: 1, Due: 1, Healthy: 1}}
	if n := c.behind(alive, report, g, starling.Selector{}).Counts; !n.Settled() {
		t.Errorf("the newcomer is awaited: %+v", n)
	}
	if n := c.behind(alive, nil, g, starling.Selector{}).Counts; n.Due != 1 {
		t.Errorf("without a report, only the old machine is awaited: %+v", n)
	}
	if report.Revision = 1; c.behind(alive, report, g, starling.Selector{}).Counts.Settled() {
		t.Error("a new wave is settled before the cell has heard of it")
	}
}
