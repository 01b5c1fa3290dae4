package raftfsm

import "github.com/starlingdeploy/starling/pkg/starling"

// SkipReverted names the release of a rollback that would otherwise restore one that a watch has reverted. The choice is
// part of the command, so servers of every level apply it alike. find looks up a deployment, which may be archived.
func (v View) SkipReverted(p *Submit, find func(id string) (*starling.Deployment, bool)) error {
	if _, retried := v.Submitted(p.App, p.IdempotencyKey); p.RollbackTo != 0 || retried && p.IdempotencyKey != "" {
		return nil
	}
	first, err := v.RollbackTarget(p.App)
	if err != nil {
		return nil // the submission reports it
	}
	rel, err := v.unreverted(first, find)
	if err == nil && rel != first {
		p.RollbackTo = rel.Generation.Sequence
	}
	if app, ok := v.App(p.App); ok && !app.Deploy.UsesLevel8Settings() {
		return nil // an unchanged app's rollback must not be refused, even if only a reverted release remains
	}
	return err
}

// rejectedByWatch reports whether a watch has rolled a release back, and that rollback was not undone.
func rejectedByWatch(rel *starling.Release, find func(id string) (*starling.Deployment, bool)) bool {
	d, ok := find(rel.Deployment)
	if !ok || d.RevertedBy == "" {
		return false
	}
	back, ok := find(d.RevertedBy)
	return ok && back.Phase != starling.PhaseFailed && back.RevertedTo.IsZero()
}

// unreverted returns the first target of a rollback, from rel backwards, that no watch has reverted.
func (v View) unreverted(rel *starling.Release, find func(id string) (*starling.Deployment, bool)) (*starling.Release, error) {
	g := v.activatedGoal(rel.App)
	runs := g.Deploy
	if current := v.releaseOf(rel.App, g.Deployment); current != nil {
		runs = current.Deploy
	}
	for {
		if !rejectedByWatch(rel, find) {
			return rel, nil
		}
		earlier, err := v.releaseBefore(rel.App, &starling.Goal{Generation: rel.Generation, Artifact: g.Artifact, Deploy: runs}, true)
		if err != nil {
			return nil, starling.Advise(err, "release %[1]d failed while it was watched; to restore it anyway: starling rollback %[2]s --to %[1]d", rel.Generation.Number(), rel.App)
		}
		rel = earlier
	}
}

// keepAutomaticRollback precedes a revert. If the newest release failed its watch, and another rollback has preempted the
// automatic one, it records the automatic one's release, so that the revert does not return machines to the failed one.
func (t *tx) keepAutomaticRollback(app string) {
	rel := t.release(app)
	if rel == nil || t.meta.Level < LevelAvailability {
		return
	}
	watched := t.deployment(rel.Deployment)
	if watched == nil || watched.rec.RevertedBy == "" {
		return
	}
	back := t.deployment(watched.rec.RevertedBy)
	if preempted := back != nil && back.rec.Phase == starling.PhaseCancelled && back.rec.RevertedTo.IsZero(); preempted && activated(back.rec) {
		t.addRelease(back.rec, &starling.Goal{Origin: t.origin(back.rec.Artifact)}, nil)
	}
}
