package cells

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestProgressOfEachCell(t *testing.T) {
	l, g := newMixedRegion(t), activeGoal("web", 1)
	g.Deploy.Targets, g.Cutoff, g.Ahead = "name == a0", 0, map[string]starling.Cutoff{"east": starling.CutoffAll}
	equal(t, "progress", l.board.Progress(g, l.Now.Add(2*time.Second)), []starling.CellProgress{
		{Region: "east", Cell: "c1", Zone: "a", Machines: 6, Alive: 4, Speakers: []string{"a0"}, SilentMS: 2000, Counts: starling.Counts{Target: 1, Due: 1}},
		{Region: "east", Cell: "c2", Zone: "b", Machines: 1, SilentMS: -1},
	})
	g.Deploy.Targets = "(("
	equal(t, "with invalid targets", l.board.Progress(g, l.Now), nil)
}

func TestSumsOverAllCells(t *testing.T) {
	l := newMixedRegion(t)
	equal(t, "alive", l.board.CountAlive(), 4)
	l.wait(2 * time.Second)
	l.hear("a0 a1")
	l.wait(time.Second)
	equal(t, "before one has reported", l.board.Sums(l.Now), Sums{Cells: 2, Silent: 1, Machines: 7, Alive: 2, Oldest: 3 * time.Second, Heard: 2})
	l.hear("b0")
	for range 20 { // the cells are visited in random order
		equal(t, "afterwards", l.board.Sums(l.Now), Sums{Cells: 2, Machines: 7, Alive: 3, Oldest: time.Second, Heard: 3})
	}
}

func TestTellAddsToKnownCellsAndNoNegativeSilence(t *testing.T) {
	l := newMixedRegion(t)
	for _, want := range []starling.CellStatus{{Name: "c1", Alive: 4, Speakers: []string{"a0"}}, {Name: "c9"}} {
		got := starling.CellStatus{Name: want.Name}
		l.board.Tell(&got, l.Now.Add(-time.Second))
		equal(t, want.Name, got, want)
	}
}
