package status

import (
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestAnExcerptMarksTheFramesThatItLeavesOut(t *testing.T) {
	e := excerpt{until: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)}
	for _, line := range []string{"Error: no", "  at a (node:net:1)", "  at b (node:net:2)", "  at c (app.js:1)", "  at d (app.js:2)", "  at e (app.js:3)", "  at f (app.js:4)"} {
		e.add(&starling.Output{Text: "2026-01-01T00:00:00Z " + line + "\n"})
	}
	if want := []string{"Error: no", starling.CutMark, "  at c (app.js:1)", "  at d (app.js:2)", starling.CutMark}; !slices.Equal(e.lines, want) {
		t.Errorf("%q", e.lines)
	}
}
