package starling_test

import (
	"fmt"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestGoalSupersedes(t *testing.T) {
	goal := func(epoch, seq, rev uint64) *starling.Goal {
		return &starling.Goal{Generation: starling.Generation{Epoch: epoch, Sequence: seq}, Revision: rev}
	}
	ordered := []*starling.Goal{goal(1, 1, 1), goal(1, 1, 2), goal(1, 2, 1), goal(1, 2, 9), goal(2, 1, 1)}
	for i, old := range ordered {
		for j, g := range ordered {
			if got := g.Supersedes(old); got != (j > i) {
				t.Errorf("%s r%d supersedes %s r%d: %v", g.Generation, g.Revision, old.Generation, old.Revision, got)
			}
		}
	}
	if !ordered[0].Supersedes(nil) {
		t.Error("the first goal supersedes nothing")
	}
}

// A wave that is wider holds every machine of a narrower one, and about its share.
func TestCutoffSelects(t *testing.T) {
	const machines = 20_000
	tenth, half := 0, 0
	for i := range machines {
		name := fmt.Sprintf("m%d", i)
		t10 := (starling.CutoffAll / 10).Selects(name, "d-1")
		t50 := (starling.CutoffAll / 2).Selects(name, "d-1")
		if t10 && !t50 {
			t.Fatalf("%s is in the narrow wave but not in the wide one", name)
		}
		if !starling.CutoffAll.Selects(name, "d-1") || starling.Cutoff(0).Selects(name, "d-1") {
			t.Fatalf("%s: all must select it, none must not", name)
		}
		if t10 {
			tenth++
		}
		if t50 {
			half++
		}
	}
	if tenth < 1800 || tenth > 2200 || half < 9700 || half > 10300 {
		t.Errorf("10%% selected %d, 50%% selected %d of %d", tenth, half, machines)
	}
}
