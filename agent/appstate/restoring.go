package appstate

import "github.com/starlingdeploy/starling/pkg/starling"

// GoesBack reports whether a goal is a revert or a rollback that leaves the app running.
func GoesBack(g *starling.Goal) bool { return g.EffectiveKind().GoesBack() && !g.Stopped() }

// rejectsRunning reports whether t replaces the running release because that has failed or is rolled back.
func (s *State) rejectsRunning(t Target) bool {
	running := s.rec.Running
	switch {
	case !hasProcesses(running), !hasProcesses(t.Goal):
		return false
	case t.Reason == MissedRelease: // it always has the form of a revert
		return running.Previous == t.Goal.Artifact
	}
	return GoesBack(t.Goal)
}

// noteRejection remembers that the machine cannot go back from the running release. A newer goal does not make that release good.
func (s *State) noteRejection() {
	stuck := s.Failed() || s.due() && s.saving.problem != nil
	if stuck && s.Targeted() && s.rejectsRunning(Target{Goal: s.rec.Goal}) {
		s.rejected = s.rec.Running.Generation
	}
}

// RunsRejected reports whether the running release has failed or was rolled back, and the machine could not replace it.
func (s *State) RunsRejected() bool {
	r := s.rec.Running
	return r != nil && !s.rejected.IsZero() && r.Generation == s.rejected && !s.sameRelease(r, s.rec.Goal)
}

// unfinished reports whether the running release was kept after an interruption. Its trial or post-hook may be missing,
// so a goal that asks for it activates it again.
func (r *Record) unfinished() bool {
	return r.Running != nil && !r.Unfinished.IsZero() && r.Running.Generation == r.Unfinished
}

// sameRelease reports whether running is what g asks for.
func (s *State) sameRelease(running, g *starling.Goal) bool {
	return (&Record{Running: running}).Adoptable(g.On(&s.node))
}

// forgetRejected is called before the goal is replaced. If that goal has rejected the release that ran before a drain, the
// release is forgotten, so that the end of the drain does not start it.
func (s *State) forgetRejected() {
	g, stood := s.rec.Goal, s.rec.Stood
	if g == nil || stood == nil {
		return
	}
	if GoesBack(g) && Due(g, &s.node, false) && !s.sameRelease(stood.Running, g) {
		stood.Running = nil
	}
}
