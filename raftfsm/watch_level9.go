package raftfsm

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// At level 9, a watch is found through deployments, and goes back one release. Stored entries replay by these rules, and
// they apply while a server of that level remains.

// trialAtLevel9 derives the state of a release that was stored without one.
func (r reader) trialAtLevel9(rel *starling.Release, now time.Time) starling.Trial {
	v := View{reader: r}
	d, ok := v.Deployment(rel.Deployment)
	if watched := r.watchedReleases(rel.App, now); len(watched) > 1 && watched[0].rec.ID == rel.Deployment { // it continues a watch
		d = watched[len(watched)-1].rec
	}
	switch {
	case rejectedByWatch(rel, v.Deployment):
		return starling.Trial{State: starling.ReleaseRejected, RejectedAt: d.WatchEnd, Rejection: "it failed while it was watched"}
	case ok && !d.WatchEnd.IsZero():
		return starling.Trial{State: starling.ReleaseOnTrial, WatchEnd: d.WatchEnd, WatchOf: d.ID}
	}
	return starling.Trial{State: starling.ReleaseProven}
}

// beginWatch records the end of the watch in a deployment that is succeeding, before its release is added. There is none if a rollback
// would change nothing, or would start a release that was stopped.
func (t *tx) beginWatch(d *starling.Deployment) {
	settings := d.Spec.Deploy.Strategy.Traffic
	if settings == nil || settings.Watch <= 0 || d.IgnoreMetrics != nil {
		return
	}
	switch previous := t.release(d.App); {
	case previous == nil, previous.Deploy.Targets == starling.StoppedTargets:
	case previous.Artifact == d.Artifact && bytes.Equal(runtimeSettings(previous.Deploy), runtimeSettings(d.Spec.Deploy)):
	default:
		d.WatchEnd = t.now.Add(settings.Watch.D())
	}
}

// RevertAtLevel9 returns a submission in the form of level 9. It reports false if that would not restore the same release.
func (v View) RevertAtLevel9(p Submit, now time.Time) (Submit, bool) {
	d, ok := v.Deployment(p.Revert.Deployment)
	if !ok || !v.mayRevertAtLevel9(d, now) {
		return p, false
	}
	p.Revert = &Revert{Deployment: d.ID, Reason: p.Revert.Reason, Ending: p.Revert.Ending, Cause: p.Revert.Cause, AfterSubmission: v.submittedAfter(d)}
	previous, err := v.replacedRelease(d)
	return p, err == nil && previous.Generation.Sequence == p.RollbackTo
}

func (v View) mayRevertAtLevel9(d *starling.Deployment, now time.Time) bool {
	g, ok := v.Goal(d.App)
	releases := v.watchedReleases(d.App, now)
	return ok && len(releases) > 0 && releases[len(releases)-1].rec.ID == d.ID && v.undisturbed(g, d) && v.actsOn(d.App)
}

// watchedReleases returns the deployments of an app's newest releases, back to the one whose watch they continue. It is
// empty if there is none, or its time is over.
func (r reader) watchedReleases(app string, now time.Time) (out []*row[starling.Deployment]) {
	for rel := range scanBack[starling.Release](r, tableReleases, byID, strKey(app)) {
		settings := rel.rec.Deploy.Strategy.Traffic
		if settings == nil || settings.Watch <= 0 || !now.Before(rel.rec.At.Add(settings.Watch.D())) {
			break
		}
		d := r.deployment(rel.rec.Deployment)
		if d == nil || len(out) > 0 && !Repeats(out[len(out)-1].rec, d.rec) {
			break
		}
		if out = append(out, d); now.Before(d.rec.WatchEnd) {
			return out
		} else if !d.rec.WatchEnd.IsZero() {
			break
		}
	}
	return nil
}

// submittedAfter reports whether d's app has an unfinished deployment, or has had a later goal than d's.
func (v View) submittedAfter(d *starling.Deployment) bool {
	g, ok := v.Goal(d.App)
	return !ok || g.Generation != d.Generation || len(v.unfinished(d.App)) > 0
}

// replacedRelease returns the release that directly preceded that of d.
func (v View) replacedRelease(d *starling.Deployment) (*starling.Release, error) {
	releases := v.Releases(d.App)
	i := slices.IndexFunc(releases, func(r *starling.Release) bool { return r.Deployment == d.ID })
	if i < 0 || i+1 == len(releases) || !v.directlyPrecedes(releases[i+1], d) {
		return nil, fmt.Errorf("%w: the previous release of app %s has been deleted", starling.ErrConflict, d.App)
	}
	return releases[i+1], nil
}

// directlyPrecedes reports whether no release between rel and that of d has been deleted.
func (v View) directlyPrecedes(rel *starling.Release, d *starling.Deployment) bool {
	if g, ok := v.Goal(d.App); ok && g.Generation == d.Generation {
		return rel.Artifact == g.Previous
	}
	for r := range scan[starling.Deployment](v.reader, tableDeployments, byApp, newKey().str(d.App)) {
		between := rel.Generation.Compare(r.rec.Generation) < 0 && r.rec.Generation.Compare(d.Generation) < 0
		if between && r.rec.Phase == starling.PhaseSucceeded && r.rec.Artifact != rel.Artifact {
			return false
		}
	}
	return true
}

// endWatchAtLevel9 ends a watch because its release fails. rollback is the ID of the deployment that reverts it, if any.
func (t *tx) endWatchAtLevel9(p *Revert, rollback string) (*starling.Deployment, error) {
	v, r := View{reader: t.reader, meta: t.meta}, t.deployment(p.Deployment)
	if r == nil || !v.mayRevertAtLevel9(r.rec, t.now) || v.submittedAfter(r.rec) && !p.AfterSubmission {
		return nil, fmt.Errorf("%w: deployment %.80q is not being watched, or its app has a newer deployment", starling.ErrFenced, p.Deployment)
	}
	for _, r := range t.watchedReleases(r.rec.App, t.now) {
		d := *r.rec
		if d.RevertedBy = rollback; d.ID == p.Deployment {
			d.WatchEnd = t.now
		}
		t.putDeployment(r, &d)
	}
	return t.deployment(p.Deployment).rec, nil
}

// revertAtLevel9 ends a watch for the rollback d, and chooses its release.
func (t *tx) revertAtLevel9(d *starling.Deployment, p *Submit) (*starling.Deployment, error) {
	watched, err := t.endWatchAtLevel9(p.Revert, d.ID)
	if err != nil {
		return nil, err
	}
	previous, err := View{reader: t.reader, meta: t.meta}.replacedRelease(watched)
	if err == nil {
		p.RollbackTo = previous.Generation.Sequence
	}
	return watched, err
}

func (t *tx) watchFailAtLevel9(p *Revert) (Result, error) {
	d, err := t.endWatchAtLevel9(p, "")
	if err != nil {
		return Result{}, err
	}
	g, _ := View{reader: t.reader}.Goal(d.App) // the watch has found it
	return t.unhealthy(&Unhealthy{App: d.App, Generation: g.Generation, Reason: p.Reason})
}
