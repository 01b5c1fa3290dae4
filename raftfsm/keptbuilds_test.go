package raftfsm

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const week = 7 * 24 * time.Hour

// stagedID returns the build that machines of web are to hold, or "".
func (d *driver) stagedID() string {
	if g := d.fsm.View().KeptBuilds("web").StagingGoal(); g != nil {
		return g.Deployment
	}
	return ""
}

func TestStagedBuildIsKeptForAWeekWithAFetchGoal(t *testing.T) {
	d := withWeb(t)
	d.changeWeb(func(a *starling.App) {
		a.Deploy.Targets, a.Deploy.Run, a.Deploy.Container = "role == web", []string{"serve"}, &starling.Container{NoInit: true}
		a.Deploy.Deadline = starling.Duration(time.Hour)
	})
	d.do(TypeArtifactRegister, ArtifactRegister{starling.Artifact{Digest: digestOf("rc"), SHA: commitNumber(1)}})
	d.do(TypeSubmit, Submit{ID: "rc", App: "web", Artifact: digestOf("rc"), BuildOnly: &starling.BuildOnly{Stage: true}})
	submitted := d.clock
	d.endReplication("rc")
	expiry, index := d.clock.Add(week), d.index
	d.do(TypeAdvance, Advance{ID: "rc", From: starling.PhaseStaging, To: starling.PhaseSucceeded})

	kept := d.fsm.View().KeptBuilds("web")
	wantEqual(t, "record", d.job("rc").BuildOnly, &starling.BuildOnly{Stage: true, ExpiresAt: expiry})
	wantEqual(t, "kept", kept.List(), []starling.KeptBuild{{ID: "rc", SHA: commitNumber(1), Artifact: digestOf("rc"), CreatedAt: submitted, ExpiresAt: expiry}})
	wantEqual(t, "goal", kept.StagingGoal(), &starling.Goal{
		App: "web+staged", Generation: starling.Generation{Epoch: 1, Sequence: index}, Revision: 1, Deployment: "rc", Artifact: digestOf("rc"),
		Stage: starling.StageFetch, Priority: -1, Deadline: submitted.Add(time.Hour),
		Deploy: starling.DeploySpec{Targets: "role == web", Container: &starling.Container{NoInit: true}, Deadline: starling.Duration(time.Hour)},
	})
	wantEqual(t, "builds of an unknown app", d.fsm.View().KeptBuilds("other"), nil)
}

func TestLatestSubmissionIsStaged(t *testing.T) {
	for name, c := range map[string]struct {
		gap           time.Duration
		stageSecond   bool
		ending, wants string
	}{
		"in order":                   {1, true, "first second", "second"},
		"overtaken":                  {1, true, "second first", "second"},
		"overtaken by a plain build": {1, false, "second first", "first"},
		"followed by a plain build":  {1, false, "first second", "first"},
		"submitted at the same time": {0, true, "second first", "first"},
	} {
		d := withWeb(t)
		first, second := d.pushFor("web", "first"), d.pushFor("web", "second")
		d.do(TypeSubmit, Submit{ID: "first", App: "web", Artifact: first, BuildOnly: &starling.BuildOnly{Stage: true}})
		d.clock = d.clock.Add(c.gap - time.Millisecond)
		d.do(TypeSubmit, Submit{ID: "second", App: "web", Artifact: second, BuildOnly: &starling.BuildOnly{Stage: c.stageSecond}})
		for id := range strings.FieldsSeq(c.ending) {
			d.endReplication(id)
		}
		wantEqual(t, name, d.stagedID(), c.wants)
		wantEqual(t, name+": kept", strings.Join(d.keptIDs(), " "), c.ending)
	}
}

func TestCancellationWithdrawsOnlyItsOwnStaging(t *testing.T) {
	for cancelled, want := range map[string]string{"first": "second", "second": ""} {
		d := withWeb(t)
		d.buildPushed("first", true)
		d.buildPushed("second", true)
		d.do(TypeFinish, Finish{ID: cancelled, Phase: starling.PhaseCancelled})
		wantEqual(t, "staged without "+cancelled, d.stagedID(), want)
		wantEqual(t, "kept without "+cancelled, d.keptIDs(), []string{"first", "second"})
	}

	d := withWeb(t)
	d.buildPushed("rc", true)
	d.do(TypeAdvance, Advance{ID: "rc", From: starling.PhaseStaging, To: starling.PhaseSucceeded})
	d.archiveJobs("rc")
	d.do(TypeSubmit, Submit{ID: "rc", App: "web", SHA: commitNumber(1)})
	d.do(TypeFinish, Finish{ID: "rc", Phase: starling.PhaseCancelled})
	wantEqual(t, "staged after the cancellation of a deployment with the same ID", d.stagedID(), "rc")
}

func TestKeptBuildsKeepTheirArtifactRecordsInAFullTable(t *testing.T) {
	east, west, _ := released(t, 0)
	east.fsm.limits.artifacts, west.fsm.limits.artifacts = 4, 4
	east.buildPushed("staged", true)
	east.do(TypeAdvance, Advance{ID: "staged", From: starling.PhaseStaging, To: starling.PhaseSucceeded})
	east.buildPushed("ready", false)
	exchange(east, west)
	pushThree := func(prefix string, want map[string]bool) {
		t.Helper()
		for i := range 3 {
			east.pushFor("web", fmt.Sprint(prefix, i))
			exchange(east, west)
		}
		for _, d := range []*driver{east, west} {
			for content, kept := range want {
				_, ok := d.fsm.View().Artifact(digestOf(content))
				wantEqual(t, d.fsm.region+" has "+content, ok, kept)
			}
		}
	}
	pushThree("a", map[string]bool{"staged": true, "ready": true, "a0": false, "a1": true, "a2": true})
	east.clock = east.clock.Add(week)
	east.do(TypeBuildsExpire, BuildsExpire{App: "web"})
	pushThree("b", map[string]bool{"staged": false, "ready": false, "a1": false, "a2": true})
}

func TestQuotaSparesOnlyStagedAndUnfinishedBuilds(t *testing.T) {
	d := withWeb(t)
	d.do(TypeSubmit, Submit{ID: "replicating", App: "web", Artifact: d.pushFor("web", "replicating"), BuildOnly: &starling.BuildOnly{}})
	ready := d.buildPushed("ready", false)
	pushed := d.pushFor("web", "pushed")
	wantEqual(t, "without a staged build", d.excess(starling.Quota{Artifacts: 1}), []starling.Digest{ready})
	d.buildPushed("staged", true)
	d.do(TypeAdvance, Advance{ID: "staged", From: starling.PhaseStaging, To: starling.PhaseSucceeded})
	d.pushFor("web", "newest")
	wantEqual(t, "with one", d.excess(starling.Quota{Artifacts: 1}), []starling.Digest{ready, pushed})
}

func TestOnlyTheHomeDropsKeptBuilds(t *testing.T) {
	east, west, _ := released(t, 0)
	east.buildPushed("a", false)
	east.buildPushed("b", false)
	east.buildPushed("c", true)
	exchange(east, west)
	wantError(t, "expiry outside the home", west.attempt(TypeBuildsExpire, BuildsExpire{App: "web"}), starling.ErrConflict)
	wantError(t, "expiry of an unknown app", east.attempt(TypeBuildsExpire, BuildsExpire{App: "other"}), starling.ErrNotFound)

	west.do(TypeArtifactDelete, ArtifactDelete{Artifact: digestOf("a")})
	wantEqual(t, "the copy", west.keptIDs(), []string{"a", "b", "c"})
	exchange(east, west)
	wantEqual(t, "after a deletion", east.keptIDs(), []string{"b", "c"})

	east.do(TypeSubmit, Submit{ID: "d1", App: "web", Artifact: digestOf("c")})
	w := wayBack{driver: east}
	w.rollOut("d1")
	wantEqual(t, "staged during its deployment", east.stagedID(), "c")
	w.succeed("d1")
	wantEqual(t, "after a release", east.keptIDs(), []string{"b"})
	wantEqual(t, "staged after its release", east.stagedID(), "")
}

func TestBuildExpiresExactlyAfterAWeek(t *testing.T) {
	d := withWeb(t)
	d.buildPushed("rc", false)
	expiry, apps := d.clock.Add(week), d.fsm.View().AppsEdition()
	expireAt := func(now time.Time, due []BuildsExpire, kept []string) {
		t.Helper()
		wantEqual(t, "due", d.fsm.View().ExpiredBuilds(now), due)
		d.clock = now.Add(-time.Millisecond)
		d.do(TypeBuildsExpire, BuildsExpire{App: "web"})
		wantEqual(t, "kept", d.keptIDs(), kept)
	}
	expireAt(expiry.Add(-1), nil, []string{"rc"})
	if d.fsm.View().AppsEdition() != apps {
		t.Error("an early expiry has rewritten the app")
	}
	expireAt(expiry, []BuildsExpire{{App: "web"}}, nil)
	wantEqual(t, "apps with builds", appNames(d.fsm.View().AppsWithBuilds()), "")
}

func TestOneRoundExpiresTheOldestBuildsOf64Apps(t *testing.T) {
	d := newDriver(t)
	var want []BuildsExpire
	d.edit(func(t *tx) {
		for i := range 65 {
			kept := []starling.KeptBuild{{ExpiresAt: epoch.Add(time.Duration(i) * time.Minute)}, {ExpiresAt: epoch.Add(week - time.Duration(i)*time.Minute)}}
			app := &starling.App{Name: fmt.Sprint("app-", 99-i), Upkeep: starling.Upkeep{Builds: &starling.KeptBuilds{All: kept}}}
			put(t, tableApps, nil, &row[starling.App]{rec: app, mod: t.index})
			want = append(want, BuildsExpire{App: app.Name})
		}
	})
	wantEqual(t, "after a minute", d.fsm.View().ExpiredBuilds(epoch.Add(time.Minute)), want[:2])
	wantEqual(t, "after a week", d.fsm.View().ExpiredBuilds(epoch.Add(week)), want[:64])
}

func TestMachineGoalsAreSortedAndStageOnlyTheirOwnApp(t *testing.T) {
	d := withWeb(t)
	d.do(TypeAppApply, AppApply{App: starling.App{Name: "zoo"}})
	d.release("zoo", "z1", starling.PhaseSucceeded)
	d.release("web", "w1", starling.PhaseSucceeded)
	d.buildPushed("rc", true)
	for i, staging := range []*starling.Goal{nil, {App: "zoo"}, {App: "zoo+staged"}, {App: "copy3+staged"}} {
		app := *d.web()
		app.Name, app.Home, app.Upkeep.Builds = fmt.Sprint("copy", i), "west", &starling.KeptBuilds{All: app.Upkeep.Builds.All, Staging: staging}
		d.do(TypeMirror, Mirror{starling.Mirror{Home: "west", Index: uint64(i + 1), Apps: []*starling.App{&app}}})
	}
	wantEqual(t, "apps with builds", appNames(d.fsm.View().AppsWithBuilds()), "web copy0 copy1 copy2 copy3")
	wantEqual(t, "goals", joinNames(d.fsm.View().MachineGoals(), func(g *starling.Goal) string { return g.App }), "copy3+staged web web+staged zoo")
}

func TestKeptBuildsDoNotCountTowardsTheSizeOfAnApp(t *testing.T) {
	app, large := buildable("web"), strings.Repeat("x", 64<<10)
	app.Home, app.Upkeep.Builds = "west", &starling.KeptBuilds{All: []starling.KeptBuild{{ID: large}}}
	wantError(t, "large builds", new(tx).checkApp(&app), nil)
	wantEqual(t, "builds after the check", len(app.Upkeep.Builds.List()), 1)
	app.Build.Command = []string{large}
	if err := new(tx).checkApp(&app); !starling.IsInvalid(err) {
		t.Errorf("a large spec: %v", err)
	}
}

func TestFirstDeploymentTakesTheCommitsOfAKeptBuild(t *testing.T) {
	d, commits := withWeb(t), &starling.CommitLog{Omitted: 7}
	d.queueBuild("b", 1)
	d.runJob("b", "A", commits)
	d.endReplication("b")
	wantEqual(t, "commits", d.do(TypeSubmit, Submit{ID: "d", App: "web", SHA: commitNumber(1)}).Deployment.Commits, commits)
}

func TestWhichDeploymentsTakeTheCommitsOfAKeptBuild(t *testing.T) {
	listed := func(since, count int) *starling.CommitLog {
		return &starling.CommitLog{Since: commitNumber(since), Omitted: count}
	}
	build := func(d *driver, commit int, content string, commits *starling.CommitLog) {
		d.queueBuild(fmt.Sprint("b", commit), commit)
		d.runJob(fmt.Sprint("b", commit), content, commits)
		d.endReplication(fmt.Sprint("b", commit))
	}
	release := func(d *driver) {
		d.do(TypeArtifactRegister, ArtifactRegister{starling.Artifact{Digest: digestOf("r"), SHA: commitNumber(1)}})
		d.release("web", "r", starling.PhaseSucceeded)
	}
	afterRelease := func(commit int, content string, commits *starling.CommitLog) func(*driver) {
		return func(d *driver) { release(d); build(d, commit, content, commits) }
	}
	second := Submit{SHA: commitNumber(2)}
	for name, c := range map[string]struct {
		before func(*driver)
		submit Submit
		want   *starling.CommitLog
	}{
		"the same release":          {afterRelease(2, "A", listed(1, 7)), second, listed(1, 7)},
		"by its artifact":           {afterRelease(2, "A", listed(1, 7)), Submit{Artifact: digestOf("A")}, listed(1, 7)},
		"another release":           {afterRelease(2, "A", listed(9, 7)), second, nil},
		"a build without commits":   {afterRelease(2, "A", nil), second, nil},
		"the release's own commit":  {afterRelease(1, "r", listed(1, 7)), Submit{Artifact: digestOf("r")}, listed(1, 7)},
		"a restart":                 {afterRelease(1, "r", listed(1, 7)), Submit{Order: starling.OrderRestart}, nil},
		"a rollback":                {afterRelease(1, "r", listed(1, 7)), Submit{Rollback: true, RollbackTo: 1}, nil},
		"an archived build":         {func(d *driver) { build(d, 2, "A", listed(0, 7)); d.archiveJobs("b2") }, second, nil},
		"two commits, one artifact": {func(d *driver) { build(d, 2, "A", listed(0, 7)); build(d, 3, "A", listed(0, 8)) }, second, listed(0, 7)},
		"other build settings": {func(d *driver) {
			build(d, 2, "A", listed(0, 7))
			d.changeWeb(func(a *starling.App) { a.Build = &starling.BuildSpec{Command: []string{"other"}} })
		}, second, nil},
	} {
		d := withWeb(t)
		c.before(d)
		c.submit.ID, c.submit.App = "d", "web"
		wantEqual(t, name, d.do(TypeSubmit, c.submit).Deployment.Commits, c.want)
	}
}

func TestRestoreMakesNoAppOfAStagedBuild(t *testing.T) {
	d := withWeb(t)
	snapshot := snapshotOf(t, d.fsm)
	d.buildPushed("rc", true)
	staged := *d.fsm.View().FeedGoals()[0]
	staged.Home = "east"
	v := readBackup(t, withFeed(t, snapshot, []*starling.Goal{&staged})).View
	wantEqual(t, "apps", appNames(v.Apps()), "web")
	wantEqual(t, "goals", len(v.Goals()), 0)
}
