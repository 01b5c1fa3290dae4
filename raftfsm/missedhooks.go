package raftfsm

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// missedHooks returns the region hooks that have not run for the release of d. An order repeats the newest release.
func (t *tx) missedHooks(d *starling.Deployment) (missed []starling.HookRun) {
	if t.meta.Level < levelConvergence {
		return nil
	}
	if d.Order != "" || d.OnlyScales {
		return t.missedBy(d.App)
	}
	regions := slices.DeleteFunc(slices.Clone(d.SkippedRegions), d.Spec.Deploy.ExcludesRegion)
	for _, p := range d.Regions {
		regions = append(regions, p.Name)
	}
	slices.Sort(regions)
	for _, region := range slices.Compact(regions) {
		for _, post := range []bool{false, true} {
			h := starling.HookRun{Scope: starling.HookRegion, Post: post, Region: region, State: starling.HookWaiting}
			if run := d.Hook(h.Name()); len(h.Command(&d.Spec.Deploy.Hooks)) > 0 && (run == nil || run.State != starling.HookDone) || t.stillMissed(d, h) {
				missed = append(missed, h)
			}
		}
	}
	return missed
}

// stillMissed reports whether a rollback skips a pre hook that a region has run neither for the restored release nor
// for a later one. That region moves forward, so it needs the hook.
func (r reader) stillMissed(d *starling.Deployment, h starling.HookRun) bool {
	if d.RollbackOf == "" || h.Post || len(h.Command(&d.Spec.Deploy.Hooks)) > 0 {
		return false
	}
	for rel := range scanBack[starling.Release](r, tableReleases, byID, strKey(d.App)) {
		hasHook, missed := len(h.Command(r.regionHooksOf(rel.rec))) > 0, slices.Contains(heldRegions(rel.rec.MissedHooks), h.Region)
		if rel.rec.Deployment == d.RollbackOf || hasHook && !missed {
			return hasHook && missed
		}
	}
	return false
}

// regionHooksOf returns the hooks that a region runs to catch up with a release, including those that a rollback has skipped.
func (r reader) regionHooksOf(rel *starling.Release) *starling.Hooks {
	return new(r.withOriginalHooks(rel.App, rel.Restores, rel.Deploy).Hooks)
}

// missedBy returns the missed hooks of an app's newest release. Those of older releases never run.
func (r reader) missedBy(app string) []starling.HookRun {
	if rel := r.release(app); rel != nil {
		return rel.MissedHooks
	}
	return nil
}

// MissedHook returns the next hook that a region has missed for an app's newest release.
func (v View) MissedHook(app, region string) (starling.HookRun, bool) {
	for _, h := range v.missedBy(app) {
		if h.Region == region {
			return h, true
		}
	}
	return starling.HookRun{}, false
}

// ReleasesWithMissedHooks lists the newest releases of apps homed here that have missed hooks.
func (v View) ReleasesWithMissedHooks() []*starling.Release {
	all := records(scan[starling.Release](v.reader, tableReleases, byHook, nil))
	return slices.DeleteFunc(all, func(rel *starling.Release) bool { return rel != v.release(rel.App) })
}

// heldRegions lists the regions whose machines must wait for one of the hooks.
func heldRegions(missed []starling.HookRun) (regions []string) {
	for _, h := range missed {
		if !h.Post {
			regions = append(regions, h.Region)
		}
	}
	return regions
}

// heldFor lists the regions that may not switch to a release yet. A stop holds none.
func heldFor(rel *starling.Release) []string {
	if rel.Deploy.Targets == starling.StoppedTargets {
		return nil
	}
	return heldRegions(rel.MissedHooks)
}

// noteHeld records the reachable regions that a successful rollback or order leaves held.
func noteHeld(d *starling.Deployment, g *starling.Goal) {
	for _, region := range ownRegions(d, g.Held) {
		if !slices.Contains(d.UnreachableRegions, region) && !slices.Contains(d.HeldRegions, region) {
			d.HeldRegions = append(slices.Clip(d.HeldRegions), region)
		}
	}
}

// setMissedHooks changes the newest release of an app homed here.
func (t *tx) setMissedHooks(app string, missed []starling.HookRun) {
	for old := range scanBack[starling.Release](t.reader, tableReleases, byID, strKey(app)) {
		if old.mod != 0 && !slices.Equal(old.rec.MissedHooks, missed) {
			rel := *old.rec
			rel.MissedHooks = missed
			put(t, tableReleases, old, &row[starling.Release]{rec: &rel, mod: t.index})
		}
		return
	}
}

// settleMissedHook records that a missed hook has succeeded. The same hook of a later deployment counts too, because an
// older migration must not run after a newer one.
func (t *tx) settleMissedHook(d *starling.Deployment, done *starling.HookRun) {
	missed := slices.DeleteFunc(slices.Clone(t.missedBy(d.App)), func(h starling.HookRun) bool { return h.Name() == done.Name() })
	for i := range missed {
		if missed[i].Region == done.Region && len(missed) < len(t.missedBy(d.App)) { // it may have failed only because this one had
			missed[i].State = starling.HookWaiting
		}
	}
	t.setMissedHooks(d.App, missed)
	g := get[starling.Goal](t.reader, tableGoals, byID, strKey(d.App))
	if d.Order == starling.OrderCatchUp && g != nil && g.mod != 0 && g.rec.Holds(done.Region) && t.repeatsRelease(g.rec) {
		t.changeGoal(g, func(g *starling.Goal) { g.Held = heldRegions(t.missedBy(d.App)) })
	}
}

// repeatsRelease reports whether a goal is that of the newest release, of a revert to it, or of an order.
func (r reader) repeatsRelease(g *starling.Goal) bool {
	d := r.deployment(g.Deployment)
	return r.settled(g) || d != nil && d.rec.Order != ""
}

// failMissedHooks keeps the hooks of a failed or cancelled catch-up from being started again.
func (t *tx) failMissedHooks(d *starling.Deployment) {
	missed := slices.Clone(t.missedBy(d.App))
	for i := range missed {
		if missed[i].Region == CatchUpRegion(d) {
			missed[i].State = starling.HookFailed
		}
	}
	t.setMissedHooks(d.App, missed)
}

// retryMissedHooks lets failed catch-ups start again.
func (t *tx) retryMissedHooks(app string) {
	missed := slices.Clone(t.missedBy(app))
	for i := range missed {
		missed[i].State = starling.HookWaiting
	}
	t.setMissedHooks(app, missed)
}

// PreHookFailed reports whether a region cannot switch to an app's newest release.
func (v View) PreHookFailed(app, region string) bool {
	h, ok := v.MissedHook(app, region)
	return ok && !h.Post && h.State == starling.HookFailed
}

// AheadOfRelease reports whether a goal is that of a later deployment than the app's newest release.
func (v View) AheadOfRelease(g *starling.Goal) bool { return !v.repeatsRelease(g) }
