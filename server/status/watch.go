package status

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
)

// suspectFor is how long after its deployment a release that is not watched stays under suspicion.
const suspectFor = 10 * time.Minute

// watchedUntil returns the end of the watch of d's release, or zero unless it is being watched.
func (s *Service) watchedUntil(v raftfsm.View, d *starling.Deployment) time.Time {
	g, _ := v.Goal(d.App)
	watched, ok := v.Watched(g, s.replica.StateTime())
	if !ok || d.Phase != starling.PhaseSucceeded || d.Generation.Compare(watched.Generation) < 0 {
		return time.Time{}
	}
	if v.JudgedReleases(d.App, s.replica.StateTime())[0].State == starling.ReleaseProven { // no rollback would follow
		return time.Time{}
	}
	return watched.WatchEnd
}

// suspicion describes the wave that makes d's release suspect, or returns "".
func (s *Service) suspicion(d *starling.Deployment) string {
	now := s.replica.StateTime()
	recent := d.Phase == starling.PhaseSucceeded && (now.Before(d.WatchEnd) || now.Sub(d.EndedAt) < suspectFor)
	if _, ok := d.Suspicion(); ok && !d.Phase.Terminal() {
		present, _ := s.replica.Deployment(d.ID) // the leader has newer figures than the log
		d = cmp.Or(present, d)
	}
	if v, ok := d.Suspicion(); ok && (recent || !d.Phase.Terminal()) {
		return d.VerdictText(v)
	}
	return ""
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
	if d.IsAutomaticRollback() {
		addRollbackSentence(w, "This is an automatic rollback", d.Rollback)
	}
	if d.RevertedBy != "" {
		text := "The release failed while it was watched, which started rollback " + d.RevertedBy
		if back, ok := s.replica.Deployment(d.RevertedBy); ok && back.IsAutomaticRollback() {
			addRollbackSentence(w, text, back.Rollback)
		} else {
			w.Answer = append(w.Answer, text+".")
		}
	}
}

// addRollbackSentence adds text and a rollback's reason to the answer. The caller must add later sentences to w.Terse.
func addRollbackSentence(w *starling.Why, text string, r *starling.RollbackSummary) {
	if e := r.Undoing(); e.Error != "" {
		w.Terse = slices.Concat(w.Terse, w.Answer[len(w.Terse):], []string{text + ": " + e.Decision + "."})
	}
	w.Answer = append(w.Answer, text+": "+r.Reason+".")
}
