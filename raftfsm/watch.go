package raftfsm

import (
	"bytes"
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// TypeWatchFail names the command that ends a watch whose rollback was refused. Its payload is a Revert.
const TypeWatchFail Type = "deployment.watch_fail"

// Revert asks for the automatic rollback of a watched deployment. It fails with ErrFenced unless View.MayRevert holds.
type Revert struct {
	Deployment string `json:"deployment"`
	Reason     string `json:"reason"`
}

// beginWatch starts the watch of a deployment that is succeeding, before its release is added. There is none if a rollback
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

// Watched returns the deployment of a current goal if it is being watched. g may be nil.
func (v View) Watched(g *starling.Goal, now time.Time) (*starling.Deployment, bool) {
	if g == nil || g.Deploy.Strategy.Traffic == nil || g.Deploy.Strategy.Traffic.Watch <= 0 {
		return nil, false
	}
	d, ok := v.Deployment(g.Deployment)
	return d, ok && d.Generation == g.Generation && now.Before(d.WatchEnd)
}

// MayRevert reports whether d is watched here and its app has no unfinished deployment. Every rollback, order, takeover and
// move gives the goal a new generation, and generations never return, so none of them is undone and d is reverted at most once.
func (v View) MayRevert(d *starling.Deployment, now time.Time) bool {
	g, _ := v.Goal(d.App)
	watched, ok := v.Watched(g, now)
	app, exists := v.App(d.App)
	return ok && watched.ID == d.ID && exists && app.Home == v.region && !app.Moving() && len(v.unfinished(d.App)) == 0
}

// ReplacedRelease returns the release that directly preceded an app's current one.
func (v View) ReplacedRelease(app string) (*starling.Release, error) {
	releases := v.Releases(app)
	if g, ok := v.Goal(app); !ok || len(releases) < 2 || releases[1].Artifact != g.Previous {
		return nil, fmt.Errorf("%w: the previous release of app %s has been deleted", starling.ErrConflict, app)
	}
	return releases[1], nil
}

// endWatch ends a watch because its release fails. rollback is the ID of the deployment that reverts it, if any.
func (t *tx) endWatch(id, rollback string) (*starling.Deployment, error) {
	r := t.deployment(id)
	if r == nil || !(View{reader: t.reader, meta: t.meta}).MayRevert(r.rec, t.now) {
		return nil, fmt.Errorf("%w: deployment %.80q is not being watched, or its app has a newer deployment", starling.ErrFenced, id)
	}
	d := *r.rec
	d.WatchEnd, d.RevertedBy = t.now, rollback
	t.putDeployment(r, &d)
	return &d, nil
}

// submitRevert makes d the automatic rollback of a watched deployment. Like auto_revert, it needs no approval.
func (t *tx) submitRevert(d *starling.Deployment, p *Submit) error {
	watched, err := t.endWatch(p.Revert.Deployment, d.ID)
	if err != nil {
		return err
	}
	if watched.App != d.App || !p.Preempt || p.Revert.Reason == "" {
		return starling.Invalidf("revert", "needs a reason and a preempting rollback of app %s", watched.App)
	}
	previous, err := View{reader: t.reader, meta: t.meta}.ReplacedRelease(d.App)
	if err != nil {
		return err
	}
	p.RollbackTo, d.Spec.Deploy.Strategy.Approvers = previous.Generation.Sequence, nil
	if err := t.submitRollback(d, p); err != nil {
		return err
	}
	d.Rollback.Reason = clip(p.Revert.Reason, maxUnhealthyBytes)
	t.emitFor(starling.EventDeploymentReverted, watched, fmt.Sprintf("automatic rollback %s to release %d: %s", d.ID, previous.Generation.Number(), d.Rollback.Reason))
	return nil
}

func (t *tx) watchFail(p *Revert) (Result, error) {
	d, err := t.endWatch(p.Deployment, "")
	if err != nil {
		return Result{}, err
	}
	return t.unhealthy(&Unhealthy{App: d.App, Generation: d.Generation, Reason: p.Reason})
}
