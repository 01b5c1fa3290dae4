package appstate

import "github.com/starlingdeploy/starling/pkg/starling"

func (e Restored) apply(s *State) bool {
	s.operation, s.noSpace = nil, nil
	s.restoration = restoration{e.phaseAfter(s.restoration.phase), e.Problem}
	switch {
	case e.Problem != nil:
		s.logError("cannot restore the last running release; retrying", "error", e.Problem.Text)
		s.retryLater()
	case e.Abandoned && s.rec.Running != nil:
		s.rec.Running = nil
		s.recordChanged()
	case s.markOutput():
		s.recordChanged()
	}
	return true
}

func (e Restored) phaseAfter(before Phase) Phase {
	switch {
	case e.Problem == nil:
		return Idle
	case e.NotRunning, before == StartFailed: // a switch stops whatever a failed attempt has started
		return StartFailed
	}
	return RestoreFailed
}

func (e Switched) apply(s *State) bool {
	t := *s.operation
	s.operation, s.noSpace = nil, nil
	s.noteAttempt(t.Goal, e)
	if s.revert != nil && t.Goal.Generation.Compare(s.revert.Goal.Generation) >= 0 {
		s.revert = nil
	}
	s.recordResult(t, e)
	if s.leftovers = e.Leftovers != nil; s.leftovers {
		s.logError("the app has stopped, but its files cannot be removed; retrying", "error", e.Leftovers.Text)
		s.retryLater()
	}
	switch {
	case e.Problem == nil, s.observed.Health != NoProcess:
		s.restoration = restoration{phase: Idle}
	case s.Restored() && hasProcesses(e.Running):
		s.restoration = restoration{StartFailed, &Problem{Text: "it did not start again after a failed switch"}}
		s.retryLater()
	}
	s.rec.Running = e.Running
	if e.Running != nil && !s.rec.Drained {
		s.rec.Stood = nil
	}
	s.recordChanged()
	return true
}

func hasProcesses(g *starling.Goal) bool {
	return g != nil && (g.Deploy.Supervised() || g.Deploy.SystemdUnit != "")
}

func (s *State) recordResult(t Target, e Switched) {
	generation, artifact := t.Goal.Generation.String(), t.Goal.Artifact.Short()
	switch {
	case e.Interrupted:
		s.logInfo("activation interrupted", "generation", generation, "error", e.Problem.text())
		if !t.Stop && e.Running != nil && e.Running.Generation == t.Goal.Generation {
			s.rec.Since, s.rec.Unfinished = s.rec.SinceAfter(t.Goal), t.Goal.Generation
		}
	case e.Problem == nil:
		s.logInfo("goal reached", "generation", generation, "artifact", artifact)
		s.rec.Since, s.rec.Unfinished = s.rec.SinceAfter(t.Goal), starling.Generation{}
	case e.Problem.diskFull() && e.Running == nil: // nothing runs, so another attempt disturbs nothing
		s.logError("activation needs disk space; retrying", "generation", generation, "error", e.Problem.Text)
		s.noSpace = e.Problem
		s.retryLater()
	default:
		s.logError("activation failed", "generation", generation, "artifact", artifact, "error", e.Problem.Text)
		if t.Reason == MissedRelease {
			s.baseline.failed = t.Goal.Generation
		}
		if f := s.diagnose(t.Goal, e); t.Stop {
			s.rec.Failed = s.relevantFailure(s.rec.Failed, f)
		} else {
			s.failRelease(f)
		}
	}
}

// Failed reports whether the goal's generation has failed here.
func (s *State) Failed() bool { return s.rec.Goal != nil && s.rec.failedAt(s.rec.Goal.Generation) }

// failRelease records that a release cannot run here. That must not prevent a stop which has become due meanwhile.
func (s *State) failRelease(f *Failure) {
	switch {
	case s.rec.Drained && s.rec.Stood != nil:
		s.rec.Stood.Failed = s.relevantFailure(s.rec.Stood.Failed, f)
	case s.Targeted(), f.Generation != s.rec.Goal.Generation:
		s.rec.Failed = s.relevantFailure(s.rec.Failed, f)
	}
	s.saving.dirty = true
}

// relevantFailure chooses the one failure that the record keeps: the goal's, or else the later one.
func (s *State) relevantFailure(earlier, later *Failure) *Failure {
	ofGoal := func(f *Failure) bool { return f != nil && f.Generation == s.rec.Goal.Generation }
	if ofGoal(earlier) && !ofGoal(later) {
		return earlier
	}
	return later
}

func failureOf(g *starling.Goal, why starling.Failure) *Failure {
	reason, parts := why.Clipped(starling.MaxReasonBytes).Encode()
	return &Failure{Generation: g.Generation, Reason: reason, Parts: parts}
}
