package fleet_test

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

// A leader splits and merges: the decisions reach the state.
func TestALeaderSplitsFullCells(t *testing.T) {
	b := servertest.NewBench(t, "us", servertest.WithCells(4))
	term := b.Elect()
	b.Look(term)
	for _, name := range []string{"a", "b", "c", "d"} {
		if _, err := b.Register(name, nil); err != nil {
			t.Fatal(err)
		}
	}
	b.Look(term)
	if n := len(b.Server.Fleet.Cells()); n != 1 {
		t.Fatalf("%d cells", n)
	}
	b.Clock.Advance(control.CellQuiet + time.Second)
	b.Look(term)
	if cells := b.Server.Fleet.Cells(); len(cells) != 2 || cells[0].Machines != 2 || cells[1].Machines != 2 {
		t.Errorf("%+v", cells)
	}
}
