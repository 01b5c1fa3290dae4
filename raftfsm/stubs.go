package raftfsm

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// A restore with a feed makes stubs of the apps that the snapshot lacks. Other regions keep their complete copies of
// those apps, until the home has taken one back.

// completes reports whether a copy has the spec of an app whose home has only a stub.
func completes(home starling.AppSummary, c *starling.App) bool {
	return home.Stub && home.Home == c.Home && home.Epoch == c.CurrentEpoch() && !c.Stub && !c.Deleted
}

// keepsSpec reports whether this region has the complete spec of another region's stub.
func (v View) keepsSpec(a *starling.App) bool {
	known, ok := v.App(a.Name)
	return ok && completes(starling.AppSummary{Home: a.Home, Epoch: a.CurrentEpoch(), Stub: a.Stub}, known)
}

// WithoutStubs returns a batch's apps without the stubs that would replace a complete copy.
func (v View) WithoutStubs(apps []*starling.App) []*starling.App {
	return slices.DeleteFunc(slices.Clone(apps), func(a *starling.App) bool { return a != nil && v.keepsSpec(a) })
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
	newest := t.release(app.Name)
	for _, rel := range c.Releases {
		if newest != nil && rel.Generation.Compare(newest.Generation) < 0 && t.releaseOf(app.Name, rel.Deployment) == nil {
			put(t, tableReleases, nil, &row[starling.Release]{rec: rel, mod: t.index})
		}
	}
	t.pruneReleases(app.Name)
	each(c.Artifacts, t.region, t.mirrorArtifact)
	each(c.Secrets, t.region, t.mirrorSecret)
	t.adoptSecrets(app.Name)
}
