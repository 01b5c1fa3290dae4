package raftfsm

import (
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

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
