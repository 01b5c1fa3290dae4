package cells

import (
	"errors"
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestAReportWithImpossibleCountsIsRefused(t *testing.T) {
	l := newLeader(t, "a0")
	for name, app := range map[string]rpc.CellApp{
		"machines":  {Counts: starling.Counts{Target: -1}},
		"faults":    {Faults: []starling.FaultGroup{{Machines: 1, Target: 2}}},
		"unheard":   {Unheard: -1},
		"progress":  {Progress: starling.Progress{-1}},
		"durations": {Fetch: starling.Durations{-1}},
	} {
		if _, err := l.board.Record(l.FSM.View(), l.report("a0", app), l.Now); !errors.As(err, new(*starling.FieldError)) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestACellCannotSpeakForAnotherRegion(t *testing.T) {
	l, g := newLeader(t, "a0"), activeGoal("web", 1)
	app := reportOn(g, starling.Counts{})
	app.Remarks = []starling.RemarkGroup{{Machines: 1, Region: "west"}}
	app.Ailing = &starling.Ailing{Machines: 1, Samples: []starling.FailureSample{{Node: "a0", Region: "west"}}}
	l.hear("a0", app)
	got := l.board.Count(g, l.Now)
	equal(t, "remarks", got.Remarks, []starling.RemarkGroup{{Machines: 1, Region: "east"}})
	equal(t, "samples", got.Ailing.Samples, []starling.FailureSample{{Node: "a0", Region: "east"}})
}
