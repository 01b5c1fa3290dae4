package due

import (
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	// handOverWithin is how long after its record a run may still be handed to its machine.
	handOverWithin = time.Minute
	// lostAfter is the silence after which a run counts as lost.
	lostAfter = time.Minute
	// stopWithin allows for the request that starts a run, and for its stop after the timeout.
	stopWithin = time.Minute
)

// MayStart reports whether a machine that does not know an open run is to start it. Otherwise it must refuse it for good.
func MayStart(run *starling.JobRun, now time.Time) bool {
	return run.State == starling.JobRunning && now.Sub(run.StartedAt) < handOverWithin
}

// Answer is what a leader has learned of an open run.
type Answer struct {
	// Outcome has the machine's State, Status, Reason and Deployment, and EndedAt by its clock. Nil: it has not answered.
	Outcome *starling.JobRun
	// Without an Outcome: since when the machine has been silent, and whether it has been removed.
	SilentSince time.Time
	Gone        bool
}

// Update returns the new record of an open run, or nil if it stays. A lost run stays open until it cannot be running any more.
func Update(run *starling.JobRun, a Answer, now time.Time) *starling.JobRun {
	next := *run
	switch {
	case a.Outcome != nil:
		next.State, next.Status, next.Reason, next.Deployment = a.Outcome.State, a.Outcome.Status, a.Outcome.Reason, a.Outcome.Deployment
		if ended := a.Outcome.EndedAt; next.State != starling.JobRunning {
			if next.EndedAt = now; ended.After(run.StartedAt) && ended.Before(now) {
				next.EndedAt = ended
			}
		}
	case a.Gone:
		next.State, next.Reason, next.EndedAt = starling.JobLost, "the machine was removed", now
	case now.Sub(a.SilentSince) >= lostAfter:
		next.State, next.Reason = starling.JobLost, "the machine does not answer"
		if now.Sub(run.StartedAt) > handOverWithin+run.Timeout.D()+stopWithin {
			next.EndedAt = now
		}
	}
	if next == *run {
		return nil
	}
	return &next
}

// AskAgainAfter returns the pause before a machine is asked about a run again.
func AskAgainAfter(run *starling.JobRun, now time.Time) time.Duration {
	return min(max(now.Sub(run.StartedAt)/4, 250*time.Millisecond), 10*time.Second)
}
