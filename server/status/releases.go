package status

import (
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// Releases implements httpapi.Status.
func (s *Service) Releases(app string) []*starling.Release {
	return s.replica.View().JudgedReleases(app, s.replica.StateTime())
}

// gaveUp returns why an app's automatic rollbacks have stopped, or "". That matters only while the app is unhealthy,
// or while its last deployment, which may be nil, is a failed rollback.
func (s *Service) gaveUp(v raftfsm.View, app string, unhealthy bool, last *starling.Deployment) string {
	if !unhealthy && (last == nil || last.RollbackOf == "" || last.Phase != starling.PhaseFailed) {
		return ""
	}
	if judged := v.JudgedReleases(app, s.replica.StateTime()); len(judged) > 0 {
		return judged[0].GaveUp
	}
	return ""
}
