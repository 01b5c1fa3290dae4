package agent

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestUnchangedGoalsAreSkippedUntilTheStandingChanges(t *testing.T) {
	var seen seenGoals
	g, now := &starling.Goal{App: "web"}, time.Unix(0, 0)
	for _, standing := range []appstate.Standing{{}, {Cordoned: true}, {}, {Drained: true}, {Drained: true, Evicted: true}} {
		e := goalsLearned{goals: []*starling.Goal{g}, standing: standing}
		first, second := len(seen.next(e, now)) == 0, len(seen.next(e, now)) == 0
		now = now.Add(goalsWait)
		if later := len(seen.next(e, now)) == 0; first || !second || later {
			t.Errorf("%+v: skipped at first %t, then %t, and after goalsWait %t", e, first, second, later)
		}
	}
}
