package status

import (
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
)

// watchedUntil returns the end of d's watch period, or zero unless it is being watched.
func (s *Service) watchedUntil(v raftfsm.View, d *starling.Deployment) time.Time {
	if g, ok := v.Goal(d.App); ok && g.Generation == d.Generation && s.replica.StateTime().Before(d.WatchedUntil()) {
		return d.WatchedUntil()
	}
	return time.Time{}
}

func rollbackReason(d *starling.Deployment) string {
	if d.Rollback == nil {
		return ""
	}
	return d.Rollback.Reason
}

// explainWatch adds a deployment's watch period, or the automatic rollback that it has caused or is.
func (s *Service) explainWatch(d *starling.Deployment, w *starling.Why) {
	if until := s.watchedUntil(s.replica.View(), d); !until.IsZero() {
		left := until.Sub(s.replica.StateTime()).Round(time.Second)
		w.Answer = append(w.Answer, fmt.Sprintf("The release is watched for another %s, and is rolled back if it fails.", control.Brief(left)))
	}
	if reason := rollbackReason(d); reason != "" {
		w.Answer = append(w.Answer, "This is an automatic rollback: "+reason+".")
	}
	if d.RevertedBy != "" {
		text := "The release failed while it was watched, which started rollback " + d.RevertedBy
		if back, ok := s.replica.Deployment(d.RevertedBy); ok {
			text += ": " + rollbackReason(back)
		}
		w.Answer = append(w.Answer, text+".")
	}
}
