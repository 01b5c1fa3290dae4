package raftfsm

import (
	"cmp"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// feedChanges is what ApplyFeed changed in a backup. The restore weighs it against the live state.
type feedChanges struct {
	Applied   bool     `json:"applied,omitempty"` // set even if the feed changed nothing
	Goals     []string `json:"goals,omitempty"`   // apps whose goal is the feed's
	Stubs     []string `json:"stubs,omitempty"`   // those whose spec was made from that goal
	Undrained []string `json:"undrained,omitempty"`
	// Running describes, by app, what machines run instead of the backup's release.
	Running map[string]string `json:"running,omitempty"`
}

// ApplyFeed returns a backup plus what a later feed of its region proves: which machines were revoked, replaced or undrained, and
// the goals of apps that the backup would hide or stop. A feed has no sources, build settings or secret values.
// The caller has verified the feed, and must not use b again.
func (b Backup) ApplyFeed(goals []*starling.Goal, revoked, draining []string, replaced ...starling.ReplacedMachine) (Backup, error) {
	t := begin(b.txn.db, b.region, defaultLimits(), b.meta.Index)
	defer t.txn.abort()
	t.at, t.now = t.meta.Clock, t.meta.Clock
	t.meta.Feed.Applied = true
	if err := t.failActive(b.meta.Clock); err != nil {
		return Backup{}, err
	}
	t.meta.Feed.Running = map[string]string{}
	for _, g := range goals {
		if _, staged := starling.StagedApp(g.App); staged {
			continue
		}
		g = afterFailure(g)
		if runs(g) && g.Home == t.region && (t.mustKeep(g.App, g) || t.ofLaterApp(g) || t.ofLaterEpoch(g) || t.completes(g)) {
			if err := t.adoptGoal(new(g.Understood())); err != nil {
				return Backup{}, err
			}
		} else if to, _ := find(get[starling.Goal](t.reader, tableGoals, byID, strKey(g.App))); switches(g, to) {
			t.meta.Feed.Running[g.App] = goalText(g)
		}
	}
	t.repeatReplacements(replaced)
	var standings []MachineStanding
	for _, m := range b.MachinesIn(starling.StandingDraining) {
		if !slices.Contains(draining, m.Name) && t.machine(m.Name) != nil {
			t.meta.Feed.Undrained = append(t.meta.Feed.Undrained, m.Name)
			standings = append(standings, MachineStanding{Name: m.Name, Standing: starling.StandingActive})
		}
	}
	for _, name := range revoked {
		standings = append(standings, MachineStanding{Name: name, Standing: starling.StandingRevoked, Unknown: true})
	}
	for _, s := range standings {
		t.step()
		if _, err := t.machineStanding(&s); err != nil {
			return Backup{}, err
		}
	}
	if err := t.commit(); err != nil {
		return Backup{}, err
	}
	return Backup{View{txn: b.txn.db.read(), region: b.region, meta: t.meta}}, nil
}

// afterFailure returns what a feed's goal becomes when the restore fails its deployment: the baseline, by the rules of failActive.
// It returns g if the deployment has no baseline or is left as it is.
func afterFailure(g *starling.Goal) *starling.Goal {
	if g.Baseline == nil || g.Baseline.Artifact.IsZero() || reachedAll(g) {
		return g
	}
	reverts := g.Deploy.Strategy.AutoRevert && runs(g.Baseline) && covers(g.Baseline.Deploy.Targets, g.Deploy.Targets)
	if g.Stage.AtLeast(starling.StageActivate) && !reverts {
		return g
	}
	back := *g.Baseline
	back.Generation = g.Generation.Next()
	return &back
}

// completes reports whether a feed's goal has reached all machines with a deployment that the backup has left halfway.
func (t *tx) completes(g *starling.Goal) bool {
	then, ok := find(get[starling.Goal](t.reader, tableGoals, byID, strKey(g.App)))
	return ok && then.Deployment == g.Deployment && !reachedAll(then) && reachedAll(g)
}

// ofLaterApp reports whether a feed's goal belongs to another app than the backup has under that name.
func (t *tx) ofLaterApp(g *starling.Goal) bool {
	a := get[starling.App](t.reader, tableApps, byID, strKey(g.App))
	return a != nil && g.Lineage.AppID != "" && g.Lineage.AppID != a.rec.ID && !g.Lineage.Deleted.IsZero()
}

// ofLaterEpoch reports whether machines with a feed's goal would ignore the backup's. The app's record keeps its epoch,
// so that another region's newer copy still replaces it.
func (t *tx) ofLaterEpoch(g *starling.Goal) bool {
	ours := t.summary(g.App)
	return ours.Home == t.region && ours.Epoch < g.Generation.Epoch
}

// adoptGoal stores a goal with the records needed to stop, start or restart it: an app, an artifact and a release.
// A goal that no machine could activate yet may lack its approval or hooks, and must not become a release. It is stored
// without its artifact, so machines keep what they run.
func (t *tx) adoptGoal(g *starling.Goal) error {
	t.step()
	app := &starling.App{Name: g.App, ID: g.Lineage.AppID, FirstHome: g.Lineage.FirstHome, Stub: true, Home: t.region, Epoch: g.Generation.Epoch, Revision: t.index, Deploy: g.Deploy}
	app.Deploy.SecretVersions, app.Deploy.Attestation = nil, ""
	app.SetDefaults()
	app.ClaimHosts(nil, t.now)
	t.meta.Level = max(t.meta.Level, AppLevel(app))
	if old := get[starling.App](t.reader, tableApps, byID, strKey(g.App)); old == nil || old.rec.Deleted || t.ofLaterApp(g) {
		t.forgetReleases(g.App)
		t.forgetSecrets(g.App)
		put(t, tableApps, old, &row[starling.App]{rec: app, mod: t.index})
		t.meta.Feed.Stubs = append(t.meta.Feed.Stubs, g.App)
	}
	t.meta.Feed.Goals = append(t.meta.Feed.Goals, g.App)
	if !g.Stage.AtLeast(starling.StageActivate) {
		empty := t.emptyGoal(g.App, g.Generation.Next())
		empty.Stage, empty.Deploy.Targets, empty.Lineage = starling.StageFetch, g.Deploy.Targets, g.Lineage
		put(t, tableGoals, nil, &row[starling.Goal]{rec: empty, mod: t.index})
		return t.err
	}
	put(t, tableGoals, nil, &row[starling.Goal]{rec: g, mod: t.index})
	put(t, tableReleases, nil, &row[starling.Release]{mod: t.index, rec: &starling.Release{
		App: g.App, Home: t.region, Generation: g.Generation, Deployment: g.Deployment,
		Artifact: g.Artifact, Origin: cmp.Or(g.Origin, t.region), Deploy: g.Deploy, At: t.now,
	}})
	_, err := t.register(starling.Artifact{Digest: g.Artifact, App: g.App})
	return err
}

// repeatUndrains applies the feed's undrains to the merged roster.
func (t *tx) repeatUndrains() {
	for _, name := range t.meta.Feed.Undrained {
		if old := t.machine(name); old != nil && old.rec.Standing == starling.StandingDraining {
			m := *old.rec
			m.Standing, m.Cordoned, m.Evicted = starling.StandingActive, false, false
			put(t, tableMachines, old, &row[starling.Machine]{rec: &m})
		}
	}
}

// outranksFeed reports whether a live app with this goal, which may be nil, replaces what the feed added.
func (t *tx) outranksFeed(now *starling.Goal) bool {
	if now == nil || !slices.Contains(t.meta.Feed.Goals, now.App) {
		return false
	}
	fed, ok := find(get[starling.Goal](t.reader, tableGoals, byID, strKey(now.App)))
	return slices.Contains(t.meta.Feed.Stubs, now.App) || ok && runs(now) && covers(now.Deploy.Targets, fed.Deploy.Targets)
}

// replaceStub gives a stub the spec and secrets of a live app that has no goal. The feed's goal stays.
func (t *tx) replaceStub(stub *row[starling.App], app starling.App, live View) {
	app.Epoch = max(app.Epoch, stub.rec.Epoch)
	put(t, tableApps, stub, &row[starling.App]{rec: &app, mod: t.index})
	replaceRows[starling.Secret](t, live, tableSecrets, strKey(app.Name))
}
