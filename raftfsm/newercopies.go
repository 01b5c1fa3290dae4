package raftfsm

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// A home that was restored onto new servers may have only a stub of an app, made from a feed, an earlier app of the
// same name, or an earlier epoch. Other regions keep their copies of such an app until the home has taken one back.

// liveCopyOf reports whether a copy is not deleted, and has the same home and epoch as the home's record.
func liveCopyOf(home starling.AppSummary, c *starling.App) bool {
	return home.Home == c.Home && home.Epoch == c.CurrentEpoch() && !c.Deleted
}

// recreated reports whether a copy is of a later app than the one that its home has under that name.
func recreated(home starling.AppSummary, c *starling.App) bool {
	otherApp := home.Deleted || !home.Identity.Same(starling.IdentityOf(c)) // a tombstone without an ID has its successor's identity
	return liveCopyOf(home, c) && otherApp && home.Revision < c.Revision && !home.Stub
}

// completes reports whether a copy has the spec of an app whose home has only a stub.
func completes(home starling.AppSummary, c *starling.App) bool {
	return liveCopyOf(home, c) && home.Stub && !c.Stub
}

// keepsCopy reports whether this region's copy of an app is better than its home's record.
func (v View) keepsCopy(a *starling.App) bool {
	known, ok := v.App(a.Name)
	return ok && (completes(summaryOf(a), known) || recreated(summaryOf(a), known) ||
		known.Home == a.Home && known.CurrentEpoch() > a.CurrentEpoch())
}

// reapplied reports whether a home has created its app after a restore, without knowing the copy's app of that name.
func reapplied(home starling.AppSummary, c *starling.App) bool {
	otherApp := home.Identity.ID != "" && home.Identity.ID != c.ID
	beforeRestore := c.Revision/IndexStep < home.Revision/IndexStep
	return liveCopyOf(home, c) && otherApp && beforeRestore && !home.Identity.DeletedAt.After(c.DeletedAt)
}

// keepsLostApp reports whether this region has a released app that its home has lost and reapplied. The home takes the
// copy back, or merges it: see Reconcile.
func (v View) keepsLostApp(a *starling.App) bool {
	known, ok := v.App(a.Name)
	return ok && a.Home != v.region && reapplied(summaryOf(a), known) && v.release(a.Name) != nil
}

// epochOf returns the highest epoch in which a copy's home has held the app. The goal's is the higher one if an earlier
// release has copied the app's record from a restored home.
func epochOf(c *starling.AppRecords) uint64 {
	if c.Goal != nil && c.Goal.Home == c.App.Home {
		return max(c.App.CurrentEpoch(), c.Goal.Generation.Epoch)
	}
	return c.App.CurrentEpoch()
}

// KeepNewerCopies removes from a batch the records that would replace such copies.
func (v View) KeepNewerCopies(m *starling.Mirror) {
	earlier := map[string]bool{}
	m.Apps = slices.DeleteFunc(slices.Clone(m.Apps), func(a *starling.App) bool {
		keep := a != nil && (v.keepsCopy(a) || v.keepsLostApp(a))
		if keep && !a.Stub {
			earlier[a.Name] = true
		}
		return keep
	})
	m.Goals = slices.DeleteFunc(slices.Clone(m.Goals), func(g *starling.Goal) bool { return g != nil && (earlier[g.App] || v.hasLaterLineage(g)) })
	m.Secrets = slices.DeleteFunc(slices.Clone(m.Secrets), func(s *starling.Secret) bool { return s != nil && earlier[s.App] })
}

// hasLaterLineage recognizes the goal of an earlier app, which may arrive one batch before the app's record.
func (v View) hasLaterLineage(g *starling.Goal) bool {
	known, ok := v.Goal(g.App)
	identified := g.Lineage.AppID != "" || g.Deleted && !g.Lineage.Deleted.IsZero()
	if !ok || known.Deleted || known.Generation.Epoch != g.Generation.Epoch || !identified || g.Lineage.AppID == known.Lineage.AppID {
		return false
	}
	return !known.Lineage.Deleted.IsZero() && g.Lineage.Deleted.Compare(known.Lineage.Deleted) <= 0
}

// completeStub gives a stub the spec of a copy, and the releases and secrets that it lacks. Its goal stays.
func (t *tx) completeStub(c *starling.AppRecords) {
	old := get[starling.App](t.reader, tableApps, byID, strKey(c.App.Name))
	app := c.App
	app.Revision, app.Upkeep.Move = t.index, old.rec.Upkeep.Move
	if old.rec.ID != "" && old.rec.ID != app.ID { // the copy is of an earlier app with the name
		app, c = *old.rec, &starling.AppRecords{}
		app.Stub = false
	}
	put(t, tableApps, old, &row[starling.App]{rec: &app, mod: t.index})
	t.adoptOlder(app.Name, c)
}

// adoptOlder adds a copy's secrets and earlier releases to an app.
func (t *tx) adoptOlder(name string, c *starling.AppRecords) {
	newest := t.release(name)
	for _, rel := range c.Releases {
		if known := t.releaseOf(name, rel.Deployment); known != nil { // a feed does not say that a release is a rollback
			complete := *rel
			complete.Generation, complete.MissedHooks = known.Generation, known.MissedHooks
			put(t, tableReleases, get[starling.Release](t.reader, tableReleases, byID, releaseKey(name, known.Generation)), &row[starling.Release]{rec: &complete, mod: t.index})
		} else if newest != nil && rel.Generation.Compare(newest.Generation) < 0 {
			put(t, tableReleases, nil, &row[starling.Release]{rec: rel, mod: t.index})
		}
	}
	t.pruneReleases(name)
	each(c.Artifacts, t.region, t.mirrorArtifact)
	each(c.Secrets, t.region, t.mirrorSecret)
	t.adoptSecrets(name)
}
