package raftfsm

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// submitRollback makes d restore an earlier release, urgently and in one wave.
func (t *tx) submitRollback(d *starling.Deployment, p *Submit) error {
	rel, err := t.rollbackTarget(d.App, p)
	if err != nil {
		return err
	}
	d.SHA, d.Artifact, d.RollbackOf, d.Promotion = rel.SHA, rel.Artifact, rel.Deployment, rel.Promotion
	if a := get[starling.Artifact](t.reader, tableArtifacts, byID, digKey(rel.Artifact)); a != nil {
		d.Sandboxed = a.rec.Sandboxed
	}
	current := d.Spec.Deploy
	d.Priority = starling.MaxPriority
	approvers := d.Spec.Deploy.Strategy.Approvers // the current approvers, who may never have approved that release
	d.Spec.Deploy = rel.Deploy
	if t.meta.Level >= levelSkipHooks {
		d.Spec.Deploy = t.withOriginalHooks(d.App, rel.Restores, rel.Deploy)
	}
	d.Spec.Deploy = d.Spec.Deploy.WithAvailabilityOf(&current)
	if p.Preempt {
		t.planPreemption(d, rel)
	} else if p.Stepwise {
		t.keepTargets(d)
	}
	d.Spec.Deploy.Hooks, d.SkippedHooks = d.Spec.Deploy.Hooks.ForRollback(&current.Hooks, p.SkipHooks)
	s := &d.Spec.Deploy.Strategy
	s.Waves, s.Regions, s.Bake, s.Approval, s.Approvers = []string{"100%"}, nil, 0, approvers != nil, approvers
	s.Freeze, s.Metrics, s.Traffic, s.MinHealthyTime = nil, nil, nil, 0 // only approval may delay a rollback
	if p.CurrentSecrets {
		if d.Spec.Deploy.SecretVersions, err = t.secretVersions(&starling.App{Name: d.App, Deploy: d.Spec.Deploy}); err != nil {
			return err
		}
	}
	if p.BuildAgain != nil {
		d.Artifact, d.Spec.Build, d.Rebuild, d.Spec.Deploy.Attestation = starling.Digest{}, p.BuildAgain, true, ""
	}
	return nil
}

// RollbackRelease returns the release that a preempting rollback would restore now.
func (v View) RollbackRelease(p *Submit) (*starling.Release, bool) {
	t := tx{reader: v.reader, meta: v.meta}
	rel, err := t.rollbackTarget(p.App, &Submit{RollbackTo: p.RollbackTo, Preempt: true})
	return rel, err == nil
}

// rollbackTarget returns the release that p asks for. With no release number, Preempt or Stepwise, it follows the rule
// of level 2: the newest release whose artifact differs from the goal's.
func (t *tx) rollbackTarget(app string, p *Submit) (*starling.Release, error) {
	to := p.RollbackTo
	switch v := (View{reader: t.reader, meta: t.meta}); {
	case to == 0 && p.Preempt:
		return v.RollbackTarget(app)
	case to == 0 && p.Stepwise:
		g, _ := v.Goal(app)
		return t.releaseBefore(app, g, t.meta.Level >= levelSkipHooks)
	}
	var current starling.Digest
	if g := get[starling.Goal](t.reader, tableGoals, byID, strKey(app)); g != nil {
		current = g.rec.Artifact
	}
	for r := range scanBack[starling.Release](t.reader, tableReleases, byID, strKey(app)) {
		if to == 0 && r.rec.Artifact != current || to != 0 && r.rec.Generation.Sequence == to {
			return r.rec, nil
		}
	}
	if to != 0 {
		return nil, View{reader: t.reader}.ExplainMissing(app, fmt.Errorf("%w: app %s has no release %d among its last %d", starling.ErrNotFound, app, to, MaxReleasesPerApp))
	}
	return nil, fmt.Errorf("%w: app %s has no earlier release to go back to", starling.ErrConflict, app)
}

// keepTargets gives a rollback the app's current targets, or its last ones if it is stopped. It runs again when the
// rollback starts, because a deployment with other targets may have been reverted by then.
func (t *tx) keepTargets(d *starling.Deployment) {
	g := get[starling.Goal](t.reader, tableGoals, byID, strKey(d.App))
	switch {
	case g == nil || g.rec.Artifact.IsZero():
	case g.rec.Stopped():
		d.Spec.Deploy.Targets = t.targetsBeforeStop(d.App)
		d.Spec.Deploy.KeepProcessTargets(&g.rec.Deploy)
	default:
		d.Spec.Deploy.Targets = g.rec.Deploy.Targets
		d.Spec.Deploy.KeepProcessTargets(&g.rec.Deploy)
	}
}

// releaseBefore returns the last successful release before the one that g runs. A restored release keeps its original
// position, so that repeated rollbacks go further back. Releases with the same artifact and runtime settings are
// skipped. With originalHooks, hooks that a rollback skipped do not count as a difference.
func (r reader) releaseBefore(app string, g *starling.Goal, originalHooks bool) (*starling.Release, error) {
	if g == nil {
		return nil, fmt.Errorf("%w: app %s has no release to go back to", starling.ErrConflict, app)
	}
	place, how := r.placeOfGoal(app, g)
	same := 0
	runs := func(original starling.Generation, s starling.DeploySpec) []byte {
		if originalHooks {
			s = r.withOriginalHooks(app, original, s)
		}
		return runtimeSettings(s)
	}
	now := runs(place, how)
	for rel := range scanBack[starling.Release](r, tableReleases, byID, strKey(app)) {
		switch {
		case rel.rec.Generation.Compare(place) >= 0:
		case rel.rec.Artifact == g.Artifact && bytes.Equal(runs(rel.rec.Restores, rel.rec.Deploy), now):
			same++
		default:
			return rel.rec, nil
		}
	}
	if same > 0 {
		return nil, fmt.Errorf("%w: app %s has no earlier release to go back to: earlier releases have the same artifact and settings, and a rollback does not change the targets", starling.ErrConflict, app)
	}
	return nil, fmt.Errorf("%w: app %s has no earlier release to go back to", starling.ErrConflict, app)
}

// releaseOf returns the release that a deployment has made, nil if there is none any more.
func (r reader) releaseOf(app, deployment string) *starling.Release {
	for rel := range scanBack[starling.Release](r, tableReleases, byID, strKey(app)) {
		if rel.rec.Deployment == deployment {
			return rel.rec
		}
	}
	return nil
}

// placeOfGoal returns the position in rollback order and the settings of the release that g runs.
func (r reader) placeOfGoal(app string, g *starling.Goal) (starling.Generation, starling.DeploySpec) {
	if rel := r.releaseOf(app, g.Deployment); rel != nil {
		return r.placeOfRelease(rel), rel.Deploy
	}
	if d := r.deployment(g.Deployment); d != nil { // under way, or failed and left as it is
		return r.placeOf(d.rec), d.rec.Spec.Deploy
	}
	return g.Generation, g.Deploy
}

// placeOfRelease returns a release's position in rollback order. A rollback has the position of the release that it restored.
func (r reader) placeOfRelease(rel *starling.Release) starling.Generation {
	if !rel.Restores.IsZero() {
		return rel.Restores
	}
	if d := r.deployment(rel.Deployment); d != nil {
		return r.placeOf(d.rec)
	}
	return rel.Generation
}

// placeOf returns the position of a deployment's release in rollback order. The recursion ends because a rollback or
// order always refers to an older release.
func (r reader) placeOf(d *starling.Deployment) starling.Generation {
	if of := cmp.Or(d.RollbackOf, d.Repeats); of != "" {
		if rel := r.releaseOf(d.App, of); rel != nil && rel.Generation.Compare(d.Generation) < 0 {
			return r.placeOfRelease(rel)
		}
	}
	return d.Generation
}

// runtimeSettings serializes, for comparison, the settings that affect how machines run a release. It omits others, such as
// targets, strategy and deadline.
func runtimeSettings(s starling.DeploySpec) []byte {
	s.Targets, s.Strategy, s.Deadline, s.Keep, s.DeregisterDelay = "", starling.Strategy{}, 0, 0, 0
	s.Provenance, s.Attestation, s.DollarEscapes, s.RecordedDefaults = nil, "", false, 0
	s.Processes = maps.Clone(s.Processes)
	for name, p := range s.Processes {
		p.Targets = ""
		s.Processes[name] = p
	}
	s.Hooks = s.Hooks.WithoutEmptyLists()
	b, err := json.Marshal(s.WithoutHosts())
	if err != nil { // impossible: the spec was decoded from JSON
		return nil
	}
	return b
}

// PlanRollback returns the deployment that a preempting rollback would create now, without an ID or regions.
func (v View) PlanRollback(p *Submit) (*starling.Deployment, error) {
	app, ok := v.App(p.App)
	if !ok {
		return nil, fmt.Errorf("app %.80q: %w", p.App, starling.ErrNotFound)
	}
	t, d, preempting := tx{reader: v.reader, meta: v.meta}, &starling.Deployment{App: p.App, Spec: *app}, *p
	t.meta.Level, preempting.Preempt = Level, true
	if err := t.submitRollback(d, &preempting); err != nil {
		return nil, err
	}
	return d, nil
}

// keepAutomaticRollback precedes a revert. If the newest release failed its watch, and another rollback has preempted the
// automatic one, it records the automatic one's release, so that the revert does not return machines to the failed one.
func (t *tx) keepAutomaticRollback(app string) {
	rel := t.release(app)
	if rel == nil || t.meta.Level < levelAvailability {
		return
	}
	watched := t.deployment(rel.Deployment)
	if watched == nil || watched.rec.RevertedBy == "" {
		return
	}
	back := t.deployment(watched.rec.RevertedBy)
	if preempted := back != nil && back.rec.Phase == starling.PhaseCancelled && back.rec.RevertedTo.IsZero(); preempted && activated(back.rec) {
		t.addRelease(back.rec, &starling.Goal{Origin: t.origin(back.rec.Artifact)}, nil, t.preemptedTrial(back.rec))
	}
}
