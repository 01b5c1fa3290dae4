package control

import (
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestAFailureQuotesItsMachinesAndTheFirstAtLength(t *testing.T) {
	for name, c := range map[string]struct {
		machines       int
		maxFailed      string
		decision       string
		first, further int // bytes of a quoted reason
	}{
		"one machine":     {1, "0", "1 of 1 machine failed in phase rolling_out, more than the 0 allowed", 900, 0},
		"five machines":   {5, "4", "5 of 5 machines failed in phase rolling_out, more than the 4 allowed", 500, 300},
		"all are allowed": {2, "2", "2 of 2 machines failed in phase rolling_out, and none runs it", 900, 300},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, c.machines)
			w.app("web", withStrategy(starling.Strategy{MaxFailed: c.maxFailed}))
			w.allMachines(func(g *starling.Goal, r *starling.MachineReport) {
				failsToActivate(g, r)
				r.Reason = strings.Repeat("x", 1000)
			})
			d := w.reach(w.deploy("web"), starling.PhaseFailed)
			if d.Ending != (starling.Ending{Decision: c.decision, Sampled: true}) {
				t.Errorf("%+v", d.Ending)
			}
			quotes := strings.Split(strings.TrimPrefix(d.Reason, c.decision+": "), "; ")
			if len(quotes) != c.machines {
				t.Fatal(d.Reason)
			}
			limit := c.first
			for _, quote := range quotes {
				if _, reason, _ := strings.Cut(quote, ": "); len(reason) != limit {
					t.Errorf("%d bytes, want %d: %s", len(reason), limit, quote)
				}
				limit = c.further
			}
		})
	}
}

func TestAnEndingQuotesOnlyItsFirstSample(t *testing.T) {
	samples := []starling.FailureSample{{Node: "m1", Reason: "out of memory"}, {Node: "m2", Reason: "killed"}}
	for n, want := range []string{"it crashed", "it crashed: m1: out of memory", "it crashed: m1: out of memory"} {
		if got := quoting(starling.CauseCrashed, "it crashed", samples[:n]).reason; got != want {
			t.Errorf("%d samples: %q", n, got)
		}
	}
}
