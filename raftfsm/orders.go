package raftfsm

import (
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// submitOrder makes d restart, stop, start or delete the app. It uses the waves of the app's current spec, but ignores
// freezes and metrics, because it deploys nothing new. Only a stop can need approval.
func (t *tx) submitOrder(d *starling.Deployment, p *Submit) error {
	d.Order, d.AllowEmpty = p.Order, stopsApp(p.Order)
	s := &d.Spec.Deploy.Strategy
	s.Freeze, s.Metrics, s.Traffic = nil, nil, nil
	if d.Order != starling.OrderStop || s.Approvers == nil || !s.Approvers.Stop {
		s.Approval, s.Approvers = false, nil
	}
	if p.AtOnce {
		s.Waves, s.Regions, s.Bake, s.MinHealthyTime = []string{"100%"}, nil, 0, 0
	}
	if stopsApp(d.Order) { // machines need no artifact to stop an app
		d.Priority, s.Gate = starling.MaxPriority, starling.GateEach
	}
	switch d.Order {
	case starling.OrderStop: // what waits in the queue would start the app again
		if p.Preempt {
			t.keepRollback(d.App)
		}
		if err := t.supersede(d); err != nil {
			return err
		}
	case starling.OrderStart, starling.OrderRestart:
		t.retryMissedHooks(d.App)
	case starling.OrderDelete:
		if stops, err := t.submitDelete(d, p); err != nil || !stops {
			return err
		}
	}
	return t.takeOrdered(d)
}

// takeOrdered copies into d the release that its order applies to. It runs again when d starts, because an earlier
// deployment may have made a new release by then.
func (t *tx) takeOrdered(d *starling.Deployment) error {
	rel, err := t.ordered(d)
	if err != nil {
		return err
	}
	d.SHA, d.Artifact, d.Repeats, d.Promotion = rel.SHA, rel.Artifact, rel.Deployment, rel.Promotion
	if a := get[starling.Artifact](t.reader, tableArtifacts, byID, digKey(rel.Artifact)); a != nil {
		d.Sandboxed = a.rec.Sandboxed
	}
	strategy, deadline := d.Spec.Deploy.Strategy, d.Spec.Deploy.Deadline
	d.Spec.Deploy = rel.Deploy.WithAvailabilityOf(&d.Spec.Deploy)
	d.Spec.Deploy.Strategy, d.Spec.Deploy.Deadline = strategy, deadline
	switch d.Order {
	case starling.OrderStop, starling.OrderDelete:
		d.Spec.Deploy.Targets = starling.StoppedTargets
	case starling.OrderStart:
		d.Spec.Deploy.Targets = t.targetsBeforeStop(d.App)
	}
	return t.giveSecrets(d)
}

// ordered returns the release that d's order applies to, or an error if the app's state does not allow the order.
func (t *tx) ordered(d *starling.Deployment) (*starling.Release, error) {
	busy := t.firstInLane(d.App, laneUnderWay) != nil // if so, the app's state is checked when d starts
	g := get[starling.Goal](t.reader, tableGoals, byID, strKey(d.App))
	rel := t.release(d.App)
	switch {
	case g == nil || !busy && g.rec.Artifact.IsZero():
		return nil, fmt.Errorf("%w: app %s runs nowhere: there is nothing to %s", starling.ErrConflict, d.App, d.Order)
	case busy:
	case d.Order == starling.OrderStart && !g.rec.Stopped() && len(g.rec.Held) > 0:
		return nil, fmt.Errorf("%w: app %s is not stopped: restart it to try the hooks of its held regions again", starling.ErrConflict, d.App)
	case d.Order == starling.OrderStart && !g.rec.Stopped():
		return nil, fmt.Errorf("%w: app %s is not stopped", starling.ErrConflict, d.App)
	case d.Order == starling.OrderStop && g.rec.Stopped() && (activatedStop(g.rec) || t.meta.Level < levelConvergence):
		return nil, fmt.Errorf("%w: app %s is stopped already", starling.ErrConflict, d.App)
	case d.Order == starling.OrderRestart && g.rec.Stopped():
		return nil, fmt.Errorf("%w: app %s is stopped: start it", starling.ErrConflict, d.App)
	case d.Order == starling.OrderRestart && (rel == nil || rel.Artifact != g.rec.Artifact):
		return nil, fmt.Errorf("%w: deployment %s of app %s has failed and was left as it is: deploy or roll back first", starling.ErrConflict, g.rec.Deployment, d.App)
	}
	if rel != nil {
		return rel, nil
	}
	// No deployment has ever succeeded. To stop the app, what was tried last will do.
	last := t.deployment(g.rec.Deployment)
	if last == nil || last.rec.Artifact.IsZero() || !stopsApp(d.Order) {
		return nil, fmt.Errorf("%w: app %s has no release to %s", starling.ErrConflict, d.App, d.Order)
	}
	return &starling.Release{SHA: last.rec.SHA, Artifact: last.rec.Artifact, Deployment: last.rec.ID, Deploy: last.rec.Spec.Deploy}, nil
}

// targetsBeforeStop returns the targets of the app's newest release that is not a stop, or else those of its spec.
func (t *tx) targetsBeforeStop(name string) string {
	for r := range scanBack[starling.Release](t.reader, tableReleases, byID, strKey(name)) {
		if r.rec.Deploy.Targets != starling.StoppedTargets {
			return r.rec.Deploy.Targets
		}
	}
	if a := get[starling.App](t.reader, tableApps, byID, strKey(name)); a != nil {
		return a.rec.Deploy.Targets
	}
	return starling.StoppedTargets
}

// stopsUnreleased reports whether d is a stop that cancelled the app's first deployment. It makes no release, because
// `app start` would then run an artifact without its approval and hooks.
func (t *tx) stopsUnreleased(d *starling.Deployment) bool {
	if t.meta.Level < levelConvergence || d.Order != starling.OrderStop || t.release(d.App) != nil {
		return false
	}
	first := t.deployment(d.Repeats)
	return first == nil || first.rec.Phase == starling.PhaseCancelled
}

// stopsApp reports whether an order leaves an app on no machine.
func stopsApp(o starling.Order) bool { return o == starling.OrderStop || o == starling.OrderDelete }

// submitDelete prepares d, which deletes its app. Unfinished deployments are cancelled with Force, and are an error
// without it. It reports whether machines must stop the app first.
func (t *tx) submitDelete(d *starling.Deployment, p *Submit) (stops bool, err error) {
	d.Wipe = p.Wipe
	for _, r := range collect(scan[starling.Deployment](t.reader, tableDeployments, byLane, newKey().str(d.App))) {
		if !p.Force {
			return false, fmt.Errorf("%w: deployment %s of app %s is %s: wait for it to finish, cancel it, or force its cancellation with starling app delete --force (force in the API)",
				starling.ErrConflict, r.rec.ID, d.App, r.rec.Phase)
		}
		old := *r.rec
		old.SupersededBy = d.ID
		if err := t.end(&old, starling.PhaseCancelled, "superseded by deployment "+d.ID+", which deletes the app"); err != nil {
			return false, err
		}
		t.putDeployment(r, &old)
	}
	g := get[starling.Goal](t.reader, tableGoals, byID, strKey(d.App))
	return g != nil && !g.rec.Artifact.IsZero() && !g.rec.Stopped(), t.cancelBuilds(d)
}

// notGoing returns ErrConflict if the app is being deleted.
func (t *tx) notGoing(app string) error {
	for _, part := range []byte{laneUnderWay, laneQueued, laneHeld} {
		if r := t.firstInLane(app, part); r != nil && r.rec.Order == starling.OrderDelete {
			return fmt.Errorf("%w: deployment %s is deleting app %s: wait for it to finish, or cancel it", starling.ErrConflict, r.rec.ID, app)
		}
	}
	return nil
}

// deleteAtOnce ends a deployment that deletes an app which runs nowhere.
func (t *tx) deleteAtOnce(d *starling.Deployment) *starling.Deployment {
	old := t.deployment(d.ID)
	ended := *d
	ended.Phase, ended.PhaseAt, ended.EndedAt = starling.PhaseSucceeded, t.now, t.now
	t.bury(&ended)
	t.emitFor(starling.EventDeploymentPhase, &ended, "")
	t.putDeployment(old, &ended)
	return &ended
}

// bury replaces the app that d has deleted with a tombstone. The tombstone propagates the deletion to machines and
// other regions, and lets a new app of the same name continue with higher generations.
func (t *tx) bury(d *starling.Deployment) {
	t.dropBuilds(d.App, func(starling.KeptBuild) bool { return true })
	old := get[starling.App](t.reader, tableApps, byID, strKey(d.App))
	put(t, tableApps, old, &row[starling.App]{mod: t.index, rec: &starling.App{
		Name: d.App, ID: old.rec.ID, Home: t.region, Epoch: old.rec.Epoch, Line: old.rec.Line, Revision: t.index, DeletedAt: t.now, Deleted: true,
		FirstHome: old.rec.FirstHome,
		Upkeep:    old.rec.Upkeep, // otherwise deleting and recreating an app would remove its quota
	}})
	if g := get[starling.Goal](t.reader, tableGoals, byID, strKey(d.App)); g != nil {
		next := t.emptyGoal(d.App, g.rec.Generation.Next())
		next.Deployment, next.Deleted, next.Wipe = d.ID, true, d.Wipe
		next.Lineage = g.rec.Lineage
		next.Lineage.AppID, next.Lineage.Deleted = old.rec.ID, next.Generation
		if d.Wipe {
			next.Lineage.Wiped, next.Lineage.WipedID = next.Generation, old.rec.ID
		}
		put(t, tableGoals, g, &row[starling.Goal]{mod: t.index, rec: next})
	}
	t.forgetReleases(d.App)
	t.forgetSecrets(d.App)
	t.emitFor(starling.EventAppDeleted, d, "ordered by "+d.Actor)
	t.pruneDeleted(t.region)
}

func (t *tx) forgetReleases(app string) {
	for _, r := range collect(scan[starling.Release](t.reader, tableReleases, byID, strKey(app))) {
		drop(t, tableReleases, r)
	}
}

// pruneDeleted drops a home region's oldest app tombstone if it has more than the limit.
func (t *tx) pruneDeleted(home string) {
	var oldest *row[starling.App]
	n := 0
	for r := range scan[starling.App](t.reader, tableApps, byID, nil) {
		if !r.rec.Deleted || r.rec.Home != home {
			continue
		}
		if n++; oldest == nil || r.rec.DeletedAt.Before(oldest.rec.DeletedAt) {
			oldest = r
		}
	}
	if n <= t.limits.deleted {
		return
	}
	drop(t, tableApps, oldest)
	if g := get[starling.Goal](t.reader, tableGoals, byID, strKey(oldest.rec.Name)); g != nil {
		t.meta.Buried = max(t.meta.Buried, g.rec.Generation.Sequence)
		drop(t, tableGoals, g)
	}
}

// deletedBy returns the deployment that deleted the app if p is a retry of that request, and nil otherwise.
func (t *tx) deletedBy(p *Submit) *starling.Deployment {
	if p.Order != starling.OrderDelete || p.IdempotencyKey == "" {
		return nil
	}
	for r := range scanBack[starling.Deployment](t.reader, tableDeployments, byKey, newKey().str(p.IdempotencyKey).str(p.App)) {
		if r.rec.Order == starling.OrderDelete && r.rec.Phase == starling.PhaseSucceeded {
			return r.rec
		}
	}
	return nil
}

// outlived reports whether a record created at the given time belongs to a deleted app of the same name.
func (r reader) outlived(app string, at time.Time) bool {
	a := get[starling.App](r, tableApps, byID, strKey(app))
	return a != nil && at.Before(a.rec.DeletedAt)
}

// emptyGoal returns a goal by which no machine runs the app.
func (r reader) emptyGoal(app string, generation starling.Generation) *starling.Goal {
	return &starling.Goal{
		App: app, Home: r.region, Generation: generation, Revision: 1, Origin: r.region, Kind: starling.KindRevert, Priority: starling.MaxPriority,
		Deploy: starling.DeploySpec{Targets: starling.StoppedTargets}, Stage: starling.StageActivate, Cutoff: starling.CutoffAll,
	}
}
