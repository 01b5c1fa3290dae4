package appstate

import "github.com/starlingdeploy/starling/pkg/starling"

// Reason says why a release should run.
type Reason string

// The reasons, in order of precedence.
const (
	// Undrain is the release that ran before a drain. Without it, the machine would run nothing until the goal's wave.
	Undrain Reason = "undrain"
	// UnfinishedRevert is a revert that a newer goal has replaced. Without it, the machine would run the failed release
	// until the next one is healthy, or for longer if that fails too.
	UnfinishedRevert Reason = "unfinished revert"
	// Current is the accepted goal, once its wave includes the machine.
	Current Reason = "current"
	// MissedRelease is the release that the other machines run until the goal's wave; see starling.Goal.Baseline.
	MissedRelease Reason = "missed release"
	// Recorded is what ran last: nothing asks for a change.
	Recorded Reason = "recorded"
)

// Target is what a machine should run.
type Target struct {
	Goal   *starling.Goal
	Stop   bool // Goal asks this machine to run nothing
	Reason Reason
}

// target chooses what the machine should run now.
func (s *State) target() Target {
	switch {
	case s.returnsFromDrain():
		return Target{Goal: s.rec.Stood.Running, Reason: Undrain}
	case s.revertPending():
		return *s.revert
	case s.due():
		return Target{Goal: s.rec.Goal, Stop: s.Wanted().IsZero(), Reason: Current}
	case s.missedRelease():
		return Target{Goal: s.baseline.goal, Stop: !s.baseline.wanted, Reason: MissedRelease}
	}
	return Target{Goal: s.rec.Running, Stop: s.rec.Running == nil, Reason: Recorded}
}

// Due reports whether a goal's rollout has reached a machine. leaving says that the machine is to stop the app.
func Due(g *starling.Goal, node *starling.Node, leaving bool) bool {
	return g.Stage.AtLeast(starling.StageActivate) && !g.Holds(node.Region) && g.Selects(node, leaving)
}

// due reports whether the goal may be applied now. A drain waits for no wave.
func (s *State) due() bool {
	if s.Failed() {
		return false
	}
	return s.rec.Drained || Due(s.rec.Goal, &s.node, !s.Targeted())
}

func (s *State) returnsFromDrain() bool {
	if s.rec.Stood == nil || s.rec.Running != nil {
		return false
	}
	before := s.rec.Stood.Running
	if b := s.baseline.goal; b != nil && (!s.baseline.wanted || !s.sameRelease(before, b)) { // the app was stopped, moved or reverted during the drain
		return false
	}
	stillCurrent := before != nil && before.Artifact == s.rec.Goal.Previous
	waiting := s.Targeted() && !s.due()
	return waiting && stillCurrent && s.rec.Holds(before.Artifact)
}

// revertPending reports whether a replaced revert is yet to start. It starts only if it would not be interrupted.
func (s *State) revertPending() bool {
	if s.revert == nil || !s.revertsToPrevious(s.revert.Goal) {
		return false
	}
	if s.Phase() == StartFailed { // the failed release does not run, so a due goal need not wait
		return !s.due()
	}
	return !s.interrupts(*s.revert)
}

// revertsToPrevious reports whether an earlier goal is a revert to the release that the current goal follows.
func (s *State) revertsToPrevious(earlier *starling.Goal) bool {
	return earlier.IsRevert() && earlier.Artifact == s.rec.Goal.Previous
}

// baseline is the release that came with the goal, for machines that have missed it.
type baseline struct {
	goal     *starling.Goal // nil: none
	wanted   bool           // it asks this machine to run a release
	verified bool
	failed   starling.Generation // kept here too, because the record holds only one failure
}

// missedRelease reports whether the machine has yet to switch to the baseline.
func (s *State) missedRelease() bool {
	b, running := s.baseline.goal, s.rec.Running
	switch {
	case b == nil, s.rec.Drained, s.due():
		return false
	case s.baseline.failed == b.Generation, s.rec.failedAt(b.Generation):
		return false
	case running == nil:
		return s.baseline.wanted
	case running.Deployment == b.Deployment, running.Deployment == s.rec.Goal.Deployment:
		return false // a takeover renumbers the goal, so the generations alone do not tell
	}
	_, err := starling.StoredSelector(b.Deploy.Targets) // unreadable targets must not stop the app
	return err == nil && running.Generation.Compare(b.Generation) < 0
}
