package raftfsm

import (
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Kept builds are part of the app's record. Unlike finished deployments, that is never archived, and follows the app to a new home.

// TypeBuildsExpire names the command BuildsExpire.
const TypeBuildsExpire Type = "app.builds_expire"

// BuildsExpire drops an app's kept builds whose time has passed.
type BuildsExpire struct {
	App string `json:"app"`
}

// byExpiry indexes the apps with kept builds: those homed here first, each group by its next expiry.
const byExpiry = "expiry"

// maxExpiring bounds the commands of one round.
const maxExpiring = 64

func expiryKey(r *row[starling.App]) []byte {
	kept := r.rec.Upkeep.Builds.List()
	if len(kept) == 0 {
		return nil
	}
	return newKey().byte(place(r.mod)).time(kept[0].ExpiresAt)
}

// keepBuild adds a build to the app's kept builds, once its regions hold the artifact. It becomes the staged build,
// unless a later submission is staged already.
func (t *tx) keepBuild(d *starling.Deployment) error {
	app, err := t.app(d.App)
	if err != nil {
		return err
	}
	kept := app.Upkeep.Builds
	d.BuildOnly = &starling.BuildOnly{Stage: d.BuildOnly.Stage, ExpiresAt: t.now.Add(starling.BuildLifetime)}
	if g := kept.StagingGoal(); g != nil {
		d.BuildOnly.WasStaged = g.Artifact == d.Artifact
	}
	overtaken := slices.ContainsFunc(kept.List(), func(b starling.KeptBuild) bool { return kept.IsStaged(b) && b.CreatedAt.After(d.CreatedAt) })
	var staging *starling.Goal
	if spec := &d.Spec.Deploy; d.BuildOnly.Stage && !overtaken {
		staging = &starling.Goal{
			App: starling.StagingName(d.App), Generation: starling.Generation{Epoch: d.CurrentEpoch(), Sequence: t.index}, Revision: 1,
			Deployment: d.ID, Artifact: d.Artifact, Stage: starling.StageFetch, Priority: starling.StagingPriority, Deadline: d.Deadline,
			Deploy: starling.DeploySpec{Targets: spec.Targets, Container: spec.Container, Deadline: spec.Deadline},
		}
	}
	b := starling.KeptBuild{ID: d.ID, SHA: d.SHA, Artifact: d.Artifact, CreatedAt: d.CreatedAt, ExpiresAt: d.BuildOnly.ExpiresAt}
	t.changeUpkeep(d.App, func(u *starling.Upkeep) { u.Builds = kept.With(b, staging) })
	return nil
}

// unstage withdraws what a cancelled build has asked machines to download. The caches keep the artifact.
func (t *tx) unstage(d *starling.Deployment) {
	if g := (View{reader: t.reader}).KeptBuilds(d.App).StagingGoal(); g != nil && g.Deployment == d.ID && !d.BuildOnly.WasStaged {
		t.changeUpkeep(d.App, func(u *starling.Upkeep) { u.Builds = &starling.KeptBuilds{All: u.Builds.All} })
	}
}

// commitsOfKept returns the commits that a kept build has recorded for d's commit and artifact. It returns nil if they
// were compared with another release than the one that d replaces.
func (r reader) commitsOfKept(app *starling.App, d *starling.Deployment) *starling.CommitLog {
	for _, b := range slices.Backward(app.Upkeep.Builds.List()) {
		built := r.deployment(b.ID)
		if built == nil || built.rec.Commits == nil || b.SHA != d.SHA || b.Artifact != d.Artifact {
			continue
		}
		if rel := r.release(d.App); rel == nil || rel.SHA == built.rec.Commits.Since {
			return built.rec.Commits
		}
	}
	return nil
}

// dropBuilds removes kept builds of an app, if it is homed here.
func (t *tx) dropBuilds(app string, remove func(starling.KeptBuild) bool) {
	a := get[starling.App](t.reader, tableApps, byID, strKey(app))
	if a == nil || a.mod == 0 {
		return
	}
	if rest := a.rec.Upkeep.Builds.Without(remove); rest != a.rec.Upkeep.Builds {
		t.changeUpkeep(app, func(u *starling.Upkeep) { u.Builds = rest })
	}
}

func ofArtifact(artifact starling.Digest) func(starling.KeptBuild) bool {
	return func(b starling.KeptBuild) bool { return b.Artifact == artifact }
}

func (t *tx) buildsExpire(p *BuildsExpire) (Result, error) {
	if _, err := t.app(p.App); err != nil {
		return Result{}, err
	}
	t.dropBuilds(p.App, func(b starling.KeptBuild) bool { return !t.now.Before(b.ExpiresAt) })
	return Result{}, nil
}

// keepersOf returns the apps that have a kept build of an artifact.
func (r reader) keepersOf(artifact starling.Digest) (apps []*starling.App) {
	for a := range scan[starling.App](r, tableApps, byExpiry, nil) {
		if slices.ContainsFunc(a.rec.Upkeep.Builds.All, ofArtifact(artifact)) {
			apps = append(apps, a.rec)
		}
	}
	return apps
}

func (r reader) keptArtifacts() map[starling.Digest]bool {
	kept := map[starling.Digest]bool{}
	for a := range scan[starling.App](r, tableApps, byExpiry, nil) {
		for _, b := range a.rec.Upkeep.Builds.All {
			kept[b.Artifact] = true
		}
	}
	return kept
}

func (r reader) isStaged(artifact starling.Digest) bool {
	return slices.ContainsFunc(r.keepersOf(artifact), func(a *starling.App) bool {
		g := a.Upkeep.Builds.Staging
		return g != nil && g.Artifact == artifact
	})
}

// AppsWithBuilds returns the apps of any home that have kept builds.
func (v View) AppsWithBuilds() []*starling.App {
	return records(scan[starling.App](v.reader, tableApps, byExpiry, nil))
}

// KeptBuilds returns an app's kept builds, or nil.
func (v View) KeptBuilds(app string) *starling.KeptBuilds {
	if a, ok := v.App(app); ok {
		return a.Upkeep.Builds
	}
	return nil
}

// ExpiredBuilds returns the next commands for the apps homed here.
func (v View) ExpiredBuilds(now time.Time) (due []BuildsExpire) {
	for a := range scan[starling.App](v.reader, tableApps, byExpiry, newKey().byte(place(1))) {
		if len(due) == maxExpiring || now.Before(a.rec.Upkeep.Builds.All[0].ExpiresAt) {
			break
		}
		due = append(due, BuildsExpire{a.rec.Name})
	}
	return due
}

// MachineGoals returns the goals of apps and of staged builds, by name.
func (v View) MachineGoals() []*starling.Goal {
	goals := v.Goals()
	apps := len(goals)
	for _, a := range v.AppsWithBuilds() {
		if g := a.Upkeep.Builds.Staging; g != nil && g.App == starling.StagingName(a.Name) { // a copy from another region must not set the goal of another app
			goals = append(goals, g)
		}
	}
	if len(goals) > apps {
		slices.SortFunc(goals, func(a, b *starling.Goal) int { return strings.Compare(a.App, b.App) })
	}
	return goals
}

// MachineGoalsEdition returns the edition of MachineGoals and of the releases.
func (v View) MachineGoalsEdition() Edition {
	return Edition{goals: v.table(tableGoals), releases: v.table(tableReleases), apps: v.table(tableApps)}
}
