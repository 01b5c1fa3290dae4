package raftfsm

import (
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// replicate makes the app's next goal from d, which has its artifact, and moves d to
// replicating. The caller puts d.
func (t *tx) replicate(d *starling.Deployment) error {
	if d.IsBuild() {
		return t.become(d, starling.PhaseReplicating, "")
	}
	old := get[starling.Goal](t.reader, tableGoals, byID, strKey(d.App))
	if old != nil && old.mod == 0 {
		return fmt.Errorf("%w: the goal of app %s belongs to region %s", starling.ErrConflict, d.App, old.rec.Home)
	}
	if t.meta.Level >= levelScope {
		t.scope(d)
	}
	d.OnlyScales = d.OnlyScales && t.OnlyScales(d.App, d.Spec.Deploy) && t.release(d.App).Artifact == d.Artifact
	g := &starling.Goal{
		App: d.App, Home: t.region, Generation: starling.Generation{Epoch: d.CurrentEpoch(), Sequence: max(t.meta.Floor, t.meta.Buried) + 1}, Revision: 1,
		Kind: d.Kind(), Deployment: d.ID, SHA: t.commitForGoal(d.SHA), Artifact: d.Artifact, Origin: t.origin(d.Artifact),
		Stage: starling.StageFetch, Deploy: d.Spec.Deploy.ForMachines(), Priority: d.Priority, Deadline: d.Deadline, AtOnce: d.AtOnce,
	}
	if d.Order == starling.OrderRestart {
		g.Anew = d.ID
	}
	if old != nil {
		g.Generation = old.rec.Generation.Next()
		g.Generation.Epoch = max(g.Generation.Epoch, d.CurrentEpoch())
		g.Lineage, g.FollowsRelease = old.rec.Lineage, d.RollbackOf == "" && !stopsApp(d.Order) && t.settled(old.rec)
		g.Earlier = earlierReleases(old.rec, g)
	}
	if g.Lineage.AppID = d.Spec.ID; d.Spec.ID != "" || g.Lineage.Ordinal != 0 {
		g.Lineage.Ordinal = d.Spec.Ordinal()
	}
	if rel := t.release(d.App); rel != nil {
		g.Previous = rel.Artifact
	}
	g.Former, g.TrialSince = t.formerTargets(old, g), t.trialSince(g)
	d.Generation = g.Generation
	put(t, tableGoals, old, &row[starling.Goal]{rec: g, mod: t.index})
	return t.become(d, starling.PhaseReplicating, "")
}

// formerTargets returns the selectors by which machines may run an app before its next goal: those of
// the goal in force, and of the newest release, which it may not have replaced everywhere.
func (t *tx) formerTargets(old *row[starling.Goal], next *starling.Goal) []string {
	var out []string
	add := func(targets string) {
		if targets != next.Deploy.Placement() && !slices.Contains(out, targets) {
			out = append(out, targets)
		}
	}
	if old != nil && !old.rec.Artifact.IsZero() {
		add(old.rec.Deploy.Placement())
	}
	if rel := t.release(next.App); rel != nil {
		add(rel.Deploy.Placement())
	}
	return out
}

// origin returns the region that held an artifact first.
func (t *tx) origin(d starling.Digest) string {
	if a := get[starling.Artifact](t.reader, tableArtifacts, byID, digKey(d)); a != nil {
		return a.rec.Region
	}
	return t.region
}

// goalOf returns the goal that d made, if it is still in force.
func (t *tx) goalOf(d *starling.Deployment) (*row[starling.Goal], error) {
	g := get[starling.Goal](t.reader, tableGoals, byID, strKey(d.App))
	if g == nil || d.Generation.IsZero() || g.rec.Generation != d.Generation || g.mod == 0 {
		return nil, fmt.Errorf("%w: the goal of deployment %s is not the current goal", starling.ErrConflict, d.ID)
	}
	return g, nil
}

// changeGoal stores a later revision of a goal.
func (t *tx) changeGoal(old *row[starling.Goal], f func(*starling.Goal)) {
	g := *old.rec
	f(&g)
	g.Revision++
	g.TrialSince = t.trialSince(&g)
	put(t, tableGoals, old, &row[starling.Goal]{rec: &g, mod: t.index})
}

// revert takes the goal of d back to the newest release, in full at once, under a new
// generation. Without any release the new goal names no artifact: nothing is to run,
// and machines stop and remove what they have. That holds even for a goal that no
// machine has seen: one rule, and a generation is never taken back.
func (t *tx) revert(d *starling.Deployment, old *row[starling.Goal]) starling.Generation {
	g := &starling.Goal{
		App: d.App, Home: t.region, Generation: old.rec.Generation.Next(), Revision: 1,
		Kind: starling.KindRevert, Deployment: d.ID, Origin: t.region, Deploy: d.Spec.Deploy, Lineage: old.rec.Lineage,
		Stage: starling.StageActivate, Cutoff: starling.CutoffAll, Priority: starling.MaxPriority,
	}
	if rel := t.release(d.App); rel != nil {
		g.Deployment, g.Artifact, g.Origin, g.Deploy = rel.Deployment, rel.Artifact, rel.Origin, rel.Deploy.WithAvailabilityOf(&d.Spec.Deploy)
		g.Previous, g.SHA = rel.Artifact, t.commitForGoal(rel.SHA)
		d.RevertedTo, g.Held = rel.Artifact, heldFor(rel)
		if old.rec.Stage.AtLeast(starling.StageActivate) && len(g.Held) > 0 { // their machines may have switched, and cannot revert yet
			d.HeldRegions = slices.DeleteFunc(ownRegions(d, g.Held), old.rec.Holds)
		}
		switch {
		case t.meta.Level < levelSkipHooks:
		case d.RollbackOf == rel.Deployment:
			g.Deploy.Hooks = d.Spec.Deploy.Hooks
		case d.RollbackOf == "" && old.rec.Stage.AtLeast(starling.StageActivate):
			g.Deploy.Hooks, _ = rel.Deploy.Hooks.ForRollback(&d.Spec.Deploy.Hooks, false)
		}
	}
	if len(old.rec.Deploy.Assets) > 0 && neverStarted(d) {
		g.Unseen = old.rec.Artifact
	}
	g.Former, g.TrialSince, g.Earlier = t.formerTargets(old, g), t.trialSince(g), earlierReleases(old.rec, g)
	put(t, tableGoals, old, &row[starling.Goal]{rec: g, mod: t.index})
	return g.Generation
}

// release returns the newest release of an app, nil if there is none.
func (r reader) release(app string) *starling.Release {
	for rel := range scanBack[starling.Release](r, tableReleases, byID, strKey(app)) {
		return rel.rec
	}
	return nil
}

// addRelease records that the goal of d is what all machines run. A restart makes none: it would push out one to
// go back to.
func (t *tx) addRelease(d *starling.Deployment, g *starling.Goal, emptyRegions []string, trial starling.Trial) {
	if d.Order == starling.OrderRestart || t.stopsUnreleased(d) {
		return
	}
	rel := &starling.Release{
		App: d.App, Home: t.region, Generation: d.Generation, Deployment: d.ID, SHA: d.SHA,
		Artifact: d.Artifact, Origin: g.Origin, Deploy: d.Spec.Deploy, At: t.now, Promotion: d.Promotion, MissedHooks: t.missedHooks(d),
		EmptyRegions: emptyRegions, Trial: trial,
	}
	if (d.RollbackOf != "" || d.Order != "") && t.meta.Level >= levelStepwise {
		rel.Restores = t.placeOf(d)
	}
	put(t, tableReleases, nil, &row[starling.Release]{mod: t.index, rec: rel})
	t.pruneReleases(d.App)
	t.dropBuilds(d.App, ofArtifact(d.Artifact))
}

// pruneReleases drops the oldest releases of an app beyond the bound.
func (t *tx) pruneReleases(app string) {
	n := 0
	for r := range scanBack[starling.Release](t.reader, tableReleases, byID, strKey(app)) {
		if n++; n > MaxReleasesPerApp {
			drop(t, tableReleases, r)
		}
	}
}

// setOrdinal completes the lineage of a goal that is renumbered, because machines may have a later app of its name.
func setOrdinal(g *starling.Goal, a *starling.App) {
	if !g.Deleted && !a.Stub && g.Lineage.AppID == "" {
		g.Lineage.Ordinal = a.Ordinal()
	}
}

// emptyGoal returns a goal by which no machine runs the app.
func (r reader) emptyGoal(app string, generation starling.Generation) *starling.Goal {
	return &starling.Goal{
		App: app, Home: r.region, Generation: generation, Revision: 1, Origin: r.region, Kind: starling.KindRevert, Priority: starling.MaxPriority,
		Deploy: starling.DeploySpec{Targets: starling.StoppedTargets}, Stage: starling.StageActivate, Cutoff: starling.CutoffAll,
	}
}
