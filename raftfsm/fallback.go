package raftfsm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// TypeWatchFail names the command that ends a watch without a rollback, and tells people why. Its payload is a Revert.
const TypeWatchFail Type = "deployment.watch_fail"

// Revert says that an app's newest release fails. In a Submit, it makes the rollback automatic.
type Revert struct {
	Deployment string `json:"deployment"` // that began the watch
	Reason     string `json:"reason"`
	// Ending has the fields of Reason. It is only recorded, in the rollback.
	Ending starling.Ending `json:"ending,omitzero" audit:"-"`
	// Cause is only recorded, in the release.
	Cause starling.Cause `json:"cause,omitempty" audit:"-"`
	// Release is the generation of that release. The command fails with ErrFenced if machines are no longer to run it. It takes LevelTrial.
	Release starling.Generation `json:"release,omitzero"`
	// AfterSubmission belongs to level 9; see RevertAtLevel9.
	AfterSubmission bool `json:"after_submission,omitempty"`
}

// FailedRollback returns the Revert that is due because an app's last automatic rollback has failed.
func (v View) FailedRollback(app string) (Revert, bool) {
	rel := v.release(app)
	if rel == nil || rel.FailedRollback == "" {
		return Revert{}, false
	}
	failed, ok := v.Deployment(rel.FailedRollback)
	if g, _ := v.Goal(app); !ok || g == nil || g.Generation.Epoch != rel.Generation.Epoch { // another home does not continue it
		return Revert{}, false
	}
	prefix := fmt.Sprintf("release %d could not be restored by %s: ", failed.Rollback.To.Generation.Number(), failed.ID)
	due := Revert{Deployment: rel.Deployment, Reason: prefix + rel.RollbackFailure, Release: rel.Generation}
	if s := failed.Standing().Brief(); s.Failure != "" {
		due.Ending = starling.Ending{Decision: prefix + s.Reason + ": " + s.Failure, Error: s.Output}
	}
	return due, true
}

// AnswerFailure returns the command that answers a Revert: a Submit for the newest earlier release that is not rejected, or a
// TypeWatchFail. unusable says why a release cannot be restored. It reports false if the Revert is outdated.
func (v View) AnswerFailure(p Revert, now time.Time, unusable func(*starling.Release) error) (Type, any, bool) {
	d, ok := v.failing(&p)
	if !ok {
		return "", nil, false
	}
	g, _ := v.Goal(d.App)
	releases := v.JudgedReleases(d.App, now)
	if _, watched := v.Watched(g, now); !watched && releases[0].FailedRollback == "" {
		return "", nil, false
	}
	why := "No earlier release is left to go back to"
	failed, _ := v.Deployment(releases[0].FailedRollback)
	for i, rel := range releases {
		proven := rel.State == starling.ReleaseProven
		if rel.Generation.Compare(releases[0].LastProven) < 0 {
			break
		}
		if v.placeOfRelease(rel).Compare(v.placeOfRelease(releases[0])) > 0 { // a rollback has passed over it
			continue
		}
		if proven && (i == 0 || failed != nil && failed.RollbackOf == rel.Deployment) {
			why = fmt.Sprintf("Release %d was proven and fails too, so the cause is probably elsewhere", rel.Generation.Number())
			break
		}
		tried := failed != nil && rel.Generation.Compare(failed.Rollback.To.Generation) >= 0
		if rel.State != starling.ReleaseRejected && rel.State != "" && !tried && !v.sameAs(releases[0])(rel) {
			err := unusable(rel)
			if err == nil {
				return TypeSubmit, Submit{App: d.App, Rollback: true, RollbackTo: rel.Generation.Sequence, Stepwise: true, Preempt: true, Revert: &p}, true
			}
			why = "The automatic rollback was refused: " + strings.TrimPrefix(err.Error(), starling.ErrConflict.Error()+": ")
		}
		if proven {
			break
		}
	}
	p.Reason = why + ". No further rollback is tried: fix the cause, and deploy again. The failure: " + p.Reason
	return TypeWatchFail, p, true
}

// failing returns the deployment that a Revert names, if this region may act on it now.
func (v View) failing(p *Revert) (*starling.Deployment, bool) {
	d, ok := v.Deployment(p.Deployment)
	if !ok {
		return nil, false
	}
	g, ok := v.Goal(d.App)
	rel := v.release(d.App)
	return d, ok && rel != nil && rel.Generation == p.Release && v.undisturbed(g, d) && v.actsOn(d.App)
}

// endWatch records the automatic rollback, which may be "", in the deployments that brought the failing release.
func (t *tx) endWatch(p *Revert, rollback string) (*starling.Deployment, error) {
	watched, ok := View{reader: t.reader, meta: t.meta}.failing(p)
	if !ok {
		return nil, fmt.Errorf("%w: machines are no longer to run the release of deployment %.80q", starling.ErrFenced, p.Deployment)
	}
	for _, rel := range (View{reader: t.reader}).Releases(watched.App) {
		if r := t.deployment(rel.Deployment); r != nil && rel.Generation.Compare(watched.Generation) >= 0 {
			d := *r.rec
			if d.RevertedBy = cmp.Or(rollback, d.RevertedBy); t.now.Before(d.WatchEnd) {
				d.WatchEnd = t.now
			}
			t.putDeployment(r, &d)
		}
	}
	return t.deployment(watched.ID).rec, nil
}

// submitRevert makes d an automatic rollback. Like auto_revert, it needs no approval.
func (t *tx) submitRevert(d *starling.Deployment, p *Submit) (err error) {
	t.reject(t.release(d.App), p.Revert.Cause, p.Revert.Reason) // first, because the end of a watch of level 9 would prove it
	var watched *starling.Deployment
	if p.Revert.Release.IsZero() {
		watched, err = t.revertAtLevel9(d, p)
	} else {
		watched, err = t.endWatch(p.Revert, d.ID)
	}
	if err != nil {
		return err
	}
	if watched.App != d.App || !p.Preempt || p.Revert.Reason == "" {
		return starling.Invalidf("revert", "needs a reason and a preempting rollback of app %s", watched.App)
	}
	d.Spec.Deploy.Strategy.Approvers = nil
	if err := t.submitRollback(d, p); err != nil {
		return err
	}
	d.Rollback.Reason, d.Rollback.Ending = clip(p.Revert.Reason, maxUnhealthyBytes), clipEnding(p.Revert.Ending)
	t.emitFor(starling.EventDeploymentReverted, watched, fmt.Sprintf("automatic rollback %s to release %d: %s", d.ID, d.Rollback.To.Generation.Number(), d.Rollback.Reason))
	return nil
}

func (t *tx) watchFail(p *Revert) (Result, error) {
	if p.Release.IsZero() {
		return t.watchFailAtLevel9(p)
	}
	reason := clip(p.Reason, maxUnhealthyBytes)
	if r := t.deployment(p.Deployment); r != nil {
		t.giveUp(r.rec.App, p.Cause, reason)
	}
	d, err := t.endWatch(p, "")
	if err != nil {
		return Result{}, err
	}
	t.emit(starling.Event{Type: starling.EventDeploymentUnhealthy, App: d.App, Deployment: View{reader: t.reader, meta: t.meta}.ActivatedDeployment(d.App), Detail: reason})
	return Result{}, nil
}

// maxFailuresSearched bounds the recent deployments that Rejection examines.
const maxFailuresSearched = 100

// Rejection says why a deployment must not begin: its release was rejected after its submission. Otherwise it returns "".
func (v View) Rejection(d *starling.Deployment) string {
	if d.Order != "" || d.RollbackOf != "" || d.IsBuild() || d.IgnoreMetrics != nil {
		return ""
	}
	const text = "it has the same files and settings as deployment %s, which was rejected after this one was submitted: deploy again to try them anyway"
	same, releases := v.sameAs(releaseFrom(d)), v.Releases(d.App)
	switch i := slices.IndexFunc(releases, same); {
	case i >= 0 && v.trialOf(releases[i], d.CreatedAt).RejectedAt.After(d.CreatedAt):
		return fmt.Sprintf(text, releases[i].Deployment)
	case i == 0: // machines run it
		return ""
	}
	for _, other := range v.Deployments(starling.DeploymentFilter{App: d.App, Limit: maxFailuresSearched}) {
		if other.EndedAt.After(d.CreatedAt) && failedOnMachines(other) && same(releaseFrom(other)) {
			return fmt.Sprintf(text, other.ID)
		}
	}
	return ""
}
