package control

import (
	"testing"

	"github.com/starlingdeploy/starling/internal/rpc"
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
