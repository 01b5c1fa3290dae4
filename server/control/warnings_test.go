package control

import (
	"testing"
)

func TestOneWarningNamesTheMachinesThatPeersCannotReach(t *testing.T) {
	w := newWorld(t, 2)
	if got := w.leader.UnreachableWarnings(w.Now); got != nil {
		t.Errorf("without any: %+v", got)
	}
	for _, m := range w.machines {
		w.leader.Cells.Registered(m.Name, true, w.Now)
	}
	got := w.leader.UnreachableWarnings(w.Now)
	if len(got) != 1 {
		t.Fatalf("with two: %+v", got)
	}
	wantText(t, got[0].Text, "2 machines", "east-1", "east-2")
}
