package appstate

import (
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// runs is what the state knows of scheduled jobs, besides Observation.Runs.
type runs struct {
	seen      bool      // a removal or a drain may be waiting for one, so each Tick looks again
	drainedAt time.Time // when the drain began to wait
}

// drainAwaitsRuns reports whether a drain leaves the app running for now. Undoing the drain meanwhile therefore changes nothing.
// A stop or a deletion of the app does not wait.
func (s *State) drainAwaitsRuns() bool {
	if !s.rec.Drained || len(s.observed.Runs) == 0 || overridesCordon(s.rec.Goal) {
		return false
	}
	if s.runs.drainedAt.IsZero() {
		s.runs.drainedAt = s.now
		s.logInfo("the drain waits for a scheduled job", "at_most", starling.JobDrainWait.String())
	}
	return s.now.Sub(s.runs.drainedAt) < starling.JobDrainWait
}

// endsRuns reports whether running jobs must be stopped. One may have outlived the app's processes on this machine.
func (s *State) endsRuns() bool {
	return len(s.observed.Runs) > 0 && (s.rec.Drained || overridesCordon(s.rec.Goal))
}
