package appstate

import (
	"github.com/starlingdeploy/starling/internal/rollout/blame"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Crashed says that a process of an accepted release has exited unexpectedly. Goal is the one that it was started for.
type Crashed struct{ Goal *starling.Goal }

func (e Crashed) apply(s *State) bool {
	release := e.Goal
	if s.rec.Running != nil && release.Generation == s.rec.Since { // a later goal has adopted the process
		release = s.rec.Running
	}
	s.history.Crash(release, s.now)
	return true
}

// Starting reports whether the machine is broken or the app may still be starting, so that its requests are not evidence.
func (s *State) Starting() bool { return s.history.Starting() }

// updateHistory passes the present state to the history, and reports whether the report may have changed.
func (s *State) updateHistory() bool {
	g := s.rec.Goal
	if g == nil {
		return false
	}
	starting, recent := s.history.Starting(), s.history.Recent()
	booting := s.Phase() == Restoring && s.restoration.problem == nil
	s.history.Observe(blame.Machine{
		Goal: g, Running: s.rec.Running, Disk: s.observed.Disk,
		Suspended:  booting || !s.Targeted() || s.observed.HostStopping,
		Up:         s.observed.Health == Up,
		Recovering: s.observed.Cause == starling.CauseRecovering,
		GoingBack:  GoesBack(g),
		Due:        Due(g, &s.node, false),
		Staged:     s.rec.Holds(g.Artifact),
		Untried:    s.rec.Running == nil && (s.rec.Failed == nil || s.Failed()),
	}, s.now)
	return starting != s.history.Starting() || recent != s.history.Recent()
}
