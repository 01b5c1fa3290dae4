package raftfsm

import (
	"cmp"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// TypeRepair applies the starling.Differences that another region has reported.
const TypeRepair Type = "region.repair"

// Repairs returns the differences on which this region would act, and whether there are any.
func (v View) Repairs(d starling.Differences) (starling.Differences, bool) {
	d.Apps = slices.DeleteFunc(slices.Clone(d.Apps), func(a starling.AppRecords) bool { return v.repairFor(d.Region, &a) == nil })
	d.Takeovers = slices.DeleteFunc(slices.Clone(d.Takeovers), func(tk *starling.Takeover) bool {
		if tk == nil || tk.To != v.region || starling.CheckName("from", tk.From) != nil || !slices.Contains(takeoverStages(), tk.Stage) {
			return true
		}
		known := v.takeoverOf(tk.From)
		return known != nil && known.Epoch >= tk.Epoch
	})
	d.Tokens = slices.DeleteFunc(slices.Clone(d.Tokens), func(id string) bool {
		k, ok := v.Token(id)
		return !ok || k.Region != d.Region || k.Revoked || !k.ExpiresAt.IsZero() && k.ExpiresAt.Before(v.Clock())
	})
	return d, len(d.Apps)+len(d.Takeovers)+len(d.Tokens)+len(d.Deployments) > 0
}

// repairFor returns the transition that reconciles an app with another region's records, or nil.
func (v View) repairFor(from string, theirs *starling.AppRecords) func(*tx, *starling.AppRecords) {
	a := &theirs.App
	ours := v.summary(a.Name)
	switch {
	case !wellFormed(theirs):
	case a.Home == v.region && completes(ours, a):
		return (*tx).completeStub
	case a.Home == v.region && len(theirs.Releases) > 0 && reapplied(ours, a) && homeLacks(ours, theirs) && v.mayRecover(ours, theirs):
		return (*tx).recoverApp
	case v.keepsCopy(a), theirs.Goal == nil && v.keepsLostApp(a):
	case a.Home == v.region && !homeLacks(ours, theirs):
	case a.Home == v.region && v.mayRecover(ours, theirs):
		return (*tx).recoverApp
	case a.Home == v.region && ours.Home == "" && !a.Deleted && v.mayHavePruned(theirs):
		return (*tx).deleteAgain
	case a.Home != from, ours.Epoch > a.CurrentEpoch():
	case ours.Epoch < a.CurrentEpoch(), ours.Home == from && (theirs.Goal != nil || !ours.HasGoal): // otherwise the home recovers the goal
		return (*tx).replaceCopy
	case ours.Home == v.region && v.displaces(theirs):
		return (*tx).claimName
	}
	return nil
}

func wellFormed(a *starling.AppRecords) bool {
	name := a.App.Name
	foreignGoal := a.Goal != nil && a.Goal.App != name
	foreignRelease := slices.ContainsFunc(a.Releases, func(r *starling.Release) bool { return r == nil || r.App != name })
	foreignSecret := slices.ContainsFunc(a.Secrets, func(s *starling.Secret) bool { return s == nil || s.App != name })
	return starling.CheckName("app", name) == nil && !foreignGoal && !foreignRelease && !foreignSecret
}

// mayRecover reports whether this region takes back a copy now. It does not wait for deployments in an outdated epoch,
// which machines ignore.
func (v View) mayRecover(ours starling.AppSummary, c *starling.AppRecords) bool {
	outdated := v.meta.Floor > 0 && ours.Home == v.region && ours.Epoch < epochOf(c)
	reused := v.meta.Buried > 0 && !ours.Identity.Same(starling.IdentityOf(&c.App)) // a pruned name starts at epoch 1 again
	return outdated && !reused || v.predatesRestore(c) && len(v.unfinished(c.App.Name)) == 0
}

// predatesRestore reports whether a copy of one of this region's apps is older than its last restore.
func (v View) predatesRestore(c *starling.AppRecords) bool {
	return c.App.Revision < v.meta.Floor && (c.Goal == nil || c.Goal.Generation.Sequence < v.meta.Floor || v.meta.Buried == 0)
}

// mayHavePruned reports whether this region has dropped the record of a deletion that could be this app's. Servers that
// have started empty have not: they lack the app only until they are restored.
func (v View) mayHavePruned(c *starling.AppRecords) bool {
	return v.meta.Buried > 0 && c.App.Revision <= v.meta.Index && (c.Goal == nil || c.Goal.Generation.Sequence < v.meta.Buried)
}

func (t *tx) repair(p *starling.Differences) (Result, error) {
	if p.Region == t.region || starling.CheckName("region", p.Region) != nil {
		return Result{}, starling.Invalidf("region", "%.80q is not another region", p.Region)
	}
	v := View{reader: t.reader, meta: t.meta}
	d, _ := v.Repairs(*p)
	for i := range d.Apps {
		if repair := v.repairFor(d.Region, &d.Apps[i]); repair != nil && t.checkApp(&d.Apps[i].App) == nil {
			repair(t, &d.Apps[i])
		}
	}
	for _, tk := range d.Takeovers {
		t.putTakeover(tk, t.index)
	}
	for _, id := range d.Tokens {
		old := get[starling.Token](t.reader, tableTokens, byID, strKey(id))
		revoked := *old.rec
		revoked.Revoked = true
		t.putToken(old, &revoked)
	}
	for _, id := range d.Deployments {
		if r := t.deployment(id); r != nil && r.rec.Home == d.Region && r.rec.Phase.Terminal() {
			t.rememberUndone(r.rec)
			drop(t, tableDeployments, r)
			t.countDeployment(r, -1)
		}
	}
	return Result{}, nil
}

// replaceCopy makes the stored records of an app equal to the given ones.
func (t *tx) replaceCopy(c *starling.AppRecords) {
	home := c.App.Home
	t.mirrorApp(home, &c.App)
	t.forgetReleases(c.App.Name)
	t.forgetSecrets(c.App.Name)
	each([]*starling.Goal{c.Goal}, home, t.mirrorGoal)
	each(c.Releases, home, t.mirrorRelease)
	each(c.Secrets, home, t.mirrorSecret)
	each(c.Artifacts, home, t.mirrorArtifact)
}

// recoverApp takes back from a copy an app that this region lost in a restore. A roll-out that was under way is reverted.
func (t *tx) recoverApp(c *starling.AppRecords) {
	name := strKey(c.App.Name)
	t.failOutdated(c.App.Name)
	if reapplied(t.summary(c.App.Name), &c.App) {
		c.App.Displaced = t.region // status warns that the app which was applied since the restore is gone
	}
	if old := get[starling.Goal](t.reader, tableGoals, byID, name); old != nil { // machines may have seen it
		c.Goal = cmp.Or(c.Goal, t.emptyGoal(c.App.Name, old.rec.Generation))
		if !c.Goal.Supersedes(old.rec) {
			c.Goal.Generation.Epoch = old.rec.Generation.Epoch
			c.Goal.Generation.Sequence = old.rec.Generation.Sequence + max(1, c.Goal.Generation.Number())
		}
	}
	t.replaceCopy(c)
	t.dropUnfinished(c.App.Name)
	t.adoptApp(&starling.Takeover{From: c.App.CurrentLine(), Epoch: epochOf(c)}, get[starling.App](t.reader, tableApps, byID, name), nil)
	g := get[starling.Goal](t.reader, tableGoals, byID, name)
	unfinished := &starling.Deployment{ID: g.rec.Deployment, App: c.App.Name, Generation: g.rec.Generation, Spec: c.App}
	if !t.settled(g.rec) && !t.revertStops(unfinished) {
		t.revert(unfinished, g)
	}
	if !c.App.Deleted {
		t.emit(starling.Event{Type: starling.EventAppApplied, App: c.App.Name, Detail: "recovered from another region's copy"})
	}
}

// failOutdated ends the deployments that this region began before it recovered their app.
func (t *tx) failOutdated(app string) {
	for _, r := range t.unfinished(app) {
		if r.rec.Home != t.region {
			continue
		}
		d := *r.rec
		if err := t.become(&d, starling.PhaseFailed, "another region's newer copy has replaced the restored app: submit again what is still wanted"); err != nil {
			t.fault("repair", tableDeployments, err)
			return
		}
		t.putDeployment(t.deployment(d.ID), &d)
	}
}

// deleteAgain repeats a deletion whose record was pruned before another region had copied it. The data stays.
func (t *tx) deleteAgain(c *starling.AppRecords) {
	t.replaceCopy(&starling.AppRecords{App: c.App, Goal: c.Goal})
	t.bury(&starling.Deployment{App: c.App.Name, Home: t.region, Actor: t.actor})
}
