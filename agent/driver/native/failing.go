package native

import (
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/internal/base/broadcast"
)

// startupGrace is how long a restarted process counts as starting, not as failing, before it has passed a check.
const startupGrace = 5 * time.Second

// failsSinceStart reports whether an accepted process has had time to start, and has not passed a check.
func (s *service) failsSinceStart() bool {
	if !broadcast.Closed(s.well) {
		return false
	}
	began := s.began.Load()
	return began != nil && !s.check.PassedSince(*began) && (s.runs.Load() == s.adopted || time.Since(*began) >= startupGrace)
}

// reportFailing gives the result of a check as the reason why such a process is down, without waiting for the check's deadline.
func (s *service) reportFailing(err error) {
	if p := s.runs.Load(); err != nil && s.failsSinceStart() && s.reported.Swap(p) != p {
		s.SetDown(s.withReason(fmt.Errorf("it runs, but has not passed its check: %w", err)))
	}
}
