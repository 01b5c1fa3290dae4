package starling

import "cmp"

// Cause is the code of a reason. Programs decide by the code, and people read the reason. Most reasons have no code, and
// later releases may add values.
//
// Records that releases up to 0.5.0 stored have no codes, so use methods such as Deployment.EndCause, which also recognize their sentences.
type Cause string

// Causes of a deployment's end.
const (
	CauseCancelled     Cause = "cancelled"       // by a user
	CauseAborted       Cause = "aborted"         // by a user
	CausePreempted     Cause = "preempted"       // a rollback or a stop has cancelled it
	CausePassed        Cause = "passed"          // while it was held, an urgent deployment replaced the release
	CauseUnrelatedPush Cause = "unrelated_push"  // its push changed no file in source.paths
	CauseLatePush      Cause = "late_push"       // the push of a newer commit arrived first
	CauseRejected      Cause = "rejected"        // its files and settings were rejected after its submission
	CauseCrashed       Cause = "crashed"         // during traffic analysis, too many machines crashed or failed
	CauseMachines      Cause = "machines_failed" // too many machines failed to stage or start the release
	CauseMetric        Cause = "metric"          // a verdict has failed
)

// Causes of a verdict.
const (
	CauseLittleTraffic Cause = "little_traffic" // there were too few requests to judge
	CauseSuspect       Cause = "suspect"        // the traffic suggests a regression, but not conclusively
)

// Causes of a machine's problem.
const (
	CauseCheckTimeout Cause = "check_timeout" // a health check timed out, so the process may only be busy
	CauseUnreported   Cause = "unreported"    // its reports do not reach its cell's speaker
	CauseStarting     Cause = "starting"      // the release is within the time that it may take to start
	CauseRecovering   Cause = "recovering"    // it passes its check, but has crashed too recently to be healthy
)

// EndCause returns why d failed or was cancelled, or "" if that has no code.
func (d *Deployment) EndCause() Cause {
	if d.Cause != "" {
		return d.Cause
	}
	return endCauseOf(d.Reason)
}

// WasAbortedBy reports whether an abort by actor has ended d.
func (d *Deployment) WasAbortedBy(actor string) bool {
	if d.Cause != "" {
		return d.Cause == CauseAborted && d.AbortedBy == actor
	}
	return statesAbortBy(d.Reason, actor)
}

// EndedBy reports whether d's reason already states one of its verdicts.
func (d *Deployment) EndedBy(v MetricVerdict) bool {
	failed := 0
	for _, other := range d.Verdicts {
		if other.State == VerdictFailed {
			failed++
		}
	}
	if d.Cause == CauseMetric && failed == 1 {
		return v.State == VerdictFailed
	}
	return statesVerdict(d, v)
}

// EffectiveCause returns the code of v's reason, or "" if it has none.
func (v *MetricVerdict) EffectiveCause() Cause { return cmp.Or(v.Cause, verdictCauseOf(v.Reason)) }

// EffectiveCause returns the code of s's reason, or "" if it has none.
func (s *FailureSample) EffectiveCause() Cause { return cmp.Or(s.Cause, sampleCauseOf(s.Reason)) }

// ConcernsPrevious reports whether s names a problem of the previous release, which the machine still runs.
func (s *FailureSample) ConcernsPrevious() bool { return s.Previous || statesPrevious(s.Reason) }

// ConcernsMachine reports whether s is about a broken machine or its missing reports, and not about the release.
func (s *FailureSample) ConcernsMachine() bool {
	return s.Fault != "" || s.EffectiveCause() == CauseUnreported || statesFault(s.Reason)
}

// BriefAnswer returns Answer without the machines that were slowest to fetch.
func (y *Why) BriefAnswer() []string {
	if y.Brief != nil {
		return y.Brief
	}
	return y.Answer
}

// TerseAnswer returns Answer without the app's output, for a deployment that has ended. Why.Standing has that output.
func (y *Why) TerseAnswer() []string {
	if y.Terse != nil {
		return y.Terse
	}
	return storedAnswer(y.BriefAnswer())
}

// Decision returns Reason without the app's output. Older servers send no Standing.
func (y *Why) Decision() string { return cmp.Or(y.Standing.Reason, storedFailure(y.Reason).Summary) }
