package deploy

import (
	"fmt"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// restoredState returns the state of the release that a rollback restores, and a warning if that is rejected.
func (s *Service) restoredState(v raftfsm.View, rollback *starling.Deployment) (state starling.ReleaseState, warnings []string) {
	for _, rel := range v.JudgedReleases(rollback.App, s.replica.StateTime()) {
		if rel.Deployment != rollback.RollbackOf {
			continue
		}
		if rel.State == starling.ReleaseRejected {
			warnings = []string{fmt.Sprintf("release %d was rejected: %s", rel.Generation.Number(), rel.Rejection)}
		}
		return rel.State, warnings
	}
	return "", nil
}

// withRestoredState returns the response to a rollback's submission. before is the state before that, because
// restoring a release may change its state. d may be nil.
func (s *Service) withRestoredState(before raftfsm.View, d *starling.Deployment) *starling.Deployment {
	if d == nil {
		return nil
	}
	state, warnings := s.restoredState(before, d)
	out := *withWarnings(d, warnings)
	out.RestoredState = state
	return &out
}
