package appstate

import (
	"cmp"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// steerProcesses starts the operation that the target needs, or interrupts the one in progress.
func (s *State) steerProcesses() {
	switch s.Phase() {
	case Switching:
		s.interruptOperation()
	case Idle:
		s.switchTo(s.target())
	case StartFailed: // the target must not wait for a release whose secrets may never become available
		s.switchTo(s.target())
		s.restore()
	case Restoring, RestoreFailed:
		s.restore()
	}
}

func (s *State) switchTo(t Target) {
	t.Goal = t.Goal.On(&s.node)
	switch {
	case t.Reason == Undrain:
		s.rec.Running, s.rec.Stood, s.restoration = t.Goal, nil, restoration{phase: Restoring}
		s.recordChanged()
		s.restore()
	case !s.saved() && !(t.Stop && s.saving.problem != nil): // a switch waits until its goal is on disk, a stop only for one attempt
	case t.Reason == UnfinishedRevert:
		s.finishRevert(t)
	case t.Reason == Current:
		s.applyGoal(t)
	case t.Reason == MissedRelease:
		s.applyBaseline(t)
	}
}

func (s *State) applyGoal(t Target) {
	switch {
	case t.Stop:
		s.stop(t)
	case s.rec.runs(t.Goal.Generation) && sameProcesses(s.rec.Running, t.Goal), s.needsImageCheck():
	case s.rec.Adoptable(t.Goal) && s.Unhealthy() == "":
		s.logInfo("the goal's release is already running", "generation", t.Goal.Generation.String())
		s.adopt(t.Goal)
	case s.rec.Holds(t.Goal.Artifact):
		s.activate(t)
	}
}

// finishRevert gives a replaced revert its only attempt. Nothing is downloaded for it.
func (s *State) finishRevert(t Target) {
	s.revert = nil
	switch running := s.rec.Running; {
	case running != nil && running.Generation.Compare(t.Goal.Generation) >= 0:
	case t.Stop:
		s.stop(t)
	case s.rec.Holds(t.Goal.Artifact) && !s.rec.Adoptable(t.Goal):
		s.activate(t)
	}
	s.steerProcesses()
}

func (s *State) applyBaseline(t Target) {
	if s.interrupts(t) || !t.Stop && !s.stageBaseline() {
		return
	}
	s.logInfo("applying a missed release", "deployment", t.Goal.Deployment, "artifact", t.Goal.Artifact.Short(), "stop", t.Stop)
	switch {
	case t.Stop:
		s.stop(t)
	case s.rec.Adoptable(t.Goal) && s.Restored():
		s.adopt(t.Goal)
	default:
		s.activate(t)
	}
}

// restore starts an attempt to restore the recorded release, unless other work or a pause is in progress.
func (s *State) restore() {
	if s.operation != nil || s.verification.pending != nil || s.timerSet {
		return
	}
	s.operation = &Target{Goal: s.rec.Running, Reason: Recorded}
	s.emit(Restore{Running: s.rec.Running, Since: s.rec.Since})
}

func (s *State) activate(t Target) {
	s.operation = &t
	s.emit(Activate{Goal: t.Goal, Unchanged: s.rec.unchangedIn(t.Goal), PreviousFails: s.Unhealthy() != "" || s.previousNeverRan(t.Goal), RejectsPrevious: s.rejectsRunning(t)})
}

func (s *State) stop(t Target) {
	if s.drainAwaitsRuns() {
		return
	}
	if s.rec.Running != nil || s.endsRuns() || s.leftovers && s.saved() && !s.timerSet {
		s.operation = &t
		if s.rec.Drained {
			s.emit(Stop{Temporary: s.asksToRun(t.Goal)})
		} else {
			s.emit(Stop{Goal: t.Goal})
		}
	}
}

// adopt records that the running release is that of g.
func (s *State) adopt(g *starling.Goal) {
	s.rec.Since, s.rec.Running = cmp.Or(s.rec.Since, s.rec.Running.Generation), g
	s.emit(Adopt{g})
	s.recordChanged()
}

// switchingToGoal reports whether the operation in progress is for the goal's generation.
func (s *State) switchingToGoal() bool {
	return s.Phase() == Switching && s.operation.Goal.Generation == s.rec.Goal.Generation
}
