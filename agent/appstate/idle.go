package appstate

import "github.com/starlingdeploy/starling/pkg/starling"

// IdleRelease returns the running release if the app has nothing left to do for a goal that has reached its last wave, and zero otherwise.
func (s *State) IdleRelease() starling.Digest {
	g := s.rec.Goal
	if g == nil || s.rec.Running == nil || s.Phase() != Idle || s.download != nil || g.Cutoff != starling.CutoffAll || s.rec.Running.Artifact != g.Artifact {
		return starling.Digest{}
	}
	return g.Artifact
}

// HasRoomForCopy reports whether the app runs, and Deploy.Keep allows one more release on disk.
func (s *State) HasRoomForCopy() bool {
	g := s.rec.Goal
	return !s.Wanted().IsZero() && g.Deploy.Container == nil && len(s.rec.Kept()) < g.Deploy.Keep
}
