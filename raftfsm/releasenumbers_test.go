package raftfsm

import (
	"fmt"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestReleaseNumbersStaySmallAndOrdered(t *testing.T) {
	east, _, _ := released(t, 2)
	saved := snapshotOf(t, east.fsm)
	east.release("web", "lost", starling.PhaseSucceeded)
	for i, want := range []uint64{5, 7} {
		seen := goalOf(t, east, "web").Generation
		east.goOn(saved, east.fsm.View())
		east.release("web", fmt.Sprint("after", i), starling.PhaseSucceeded)
		if g := goalOf(t, east, "web").Generation; g.Number() != want || g.Sequence < seen.Sequence+IndexStep {
			t.Errorf("restore %d: release %d at %s after %s, want %d", i, g.Number(), g, seen, want)
		}
	}
	east.must(east.cmd(TypeAppApply, AppApply{App: starling.App{Name: "new"}}))
	east.release("new", "first", starling.PhaseSucceeded)
	if g := goalOf(t, east, "new").Generation; g.Number() != 1 || g.Sequence < IndexStep {
		t.Errorf("a new app begins at %s", g)
	}

	east, west, _ := released(t, 2)
	west.restoreInPlace()
	east.must(east.cmd(TypeAppLeave, AppLeave{App: "web", To: "west"}))
	exchange(east, west)
	west.must(west.cmd(TypeAppArrive, AppArrive{App: "web", Epoch: west.web().Upkeep.Move.Epoch}))
	if g := goalOf(t, west, "web").Generation; g.Number() != 3 || g.Sequence < IndexStep {
		t.Errorf("in a restored region it goes on at %s", g)
	}
}
