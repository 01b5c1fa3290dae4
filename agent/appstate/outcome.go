package appstate

import "github.com/starlingdeploy/starling/pkg/starling"

func (e Restored) apply(s *State) bool {
	s.operation, s.noSpace = nil, nil
	s.restoration = restoration{e.phase(), e.Problem}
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

func (e Restored) phase() Phase {
	switch {
	case e.Problem == nil:
		return Idle
	case e.NotRunning:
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
	if e.Problem == nil || s.observed.Health != NoProcess {
		s.restoration = restoration{phase: Idle}
	}
	s.rec.Running = e.Running
	if e.Running != nil && !s.rec.Drained {
		s.rec.Stood = nil
	}
	s.recordChanged()
	return true
}

func (s *State) recordResult(t Target, e Switched) {
	generation, artifact := t.Goal.Generation.String(), t.Goal.Artifact.Short()
	switch {
	case e.Interrupted:
		s.logInfo("activation interrupted", "generation", generation, "error", e.Problem.text())
	case e.Problem == nil:
		s.logInfo("goal reached", "generation", generation, "artifact", artifact)
		s.rec.Since = starling.Generation{}
	case e.Problem.diskFull() && e.Running == nil: // nothing runs, so another attempt disturbs nothing
		s.logError("activation needs disk space; retrying", "generation", generation, "error", e.Problem.Text)
		s.noSpace, s.baseline.tried = e.Problem, starling.Generation{}
		s.retryLater()
	default:
		s.logError("activation failed", "generation", generation, "artifact", artifact, "error", e.Problem.Text)
		if !s.Failed() || t.Goal.Generation == s.rec.Goal.Generation { // keep the failure of a newer goal
			s.fail(s.diagnose(t.Goal, e))
		}
	}
}

// Failed reports whether the goal's generation has failed here. There must be a goal.
func (s *State) Failed() bool { return s.rec.failedAt(s.rec.Goal.Generation) }

func (s *State) fail(f *Failure) {
	s.rec.Failed = f
	s.saving.dirty = true
}

func failureOf(g *starling.Goal, reason string) *Failure {
	return &Failure{Generation: g.Generation, Reason: starling.Clip(reason, starling.MaxReasonBytes)}
}
