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

func TestExcerptFindsTheErrorBeforeTheFailure(t *testing.T) {
	e := excerpt{until: time.Date(2026, 1, 1, 0, 0, 5, 0, time.UTC)}
	e.add(&starling.Output{Machine: "m0", Text: "2026-01-01T00:00:01Z listening\n- Error: of an unknown time\n"})
	e.add(&starling.Output{Machine: "m1", Text: `2026-01-01T00:00:02Z TypeError: no price
2026-01-01T00:00:02Z     at total (cart.js:3)
2026-01-01T00:00:03Z GET /cart 500
2026-01-01T00:00:03Z     took 3 ms
2026-01-01T00:00:09Z Error: of a later release
`})
	if want := []string{"TypeError: no price", "    at total (cart.js:3)"}; e.from.Node != "m1" || !slices.Equal(e.lines, want) {
		t.Errorf("%s: %q", e.from.Node, e.lines)
	}
}
