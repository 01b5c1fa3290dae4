package raftfsm

import (
	"errors"
	"fmt"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestSubmissionKeepsItsOptions(t *testing.T) {
	for _, want := range [][3]bool{{true, false, false}, {false, true, false}, {false, false, true}} {
		d := withWeb(t).do(TypeSubmit, Submit{ID: "d1", App: "web", SHA: commitNumber(1), AllowEmpty: want[0], NoReuse: want[1], SkipUnreachable: want[2]}).Deployment
		wantEqual(t, "allow empty, rebuild and skip unreachable", [3]bool{d.AllowEmpty, d.Rebuild, d.SkipUnreachable}, want)
	}
}

func TestPreemptingRollbackStartsUnlessTheGoalIsAnotherRegions(t *testing.T) {
	w, back := playUnfinished(t, "v1 v2 v3"), Submit{ID: "first", App: "web", Rollback: true, Preempt: true}
	if r := w.do(TypeSubmit, back); !r.Created || r.Deployment.Phase != starling.PhaseRollingOut {
		t.Errorf("result %+v", r)
	}
	g := *goalOf(t, w.driver, "web")
	g.Home, back.ID = "west", "second"
	w.edit(func(t *tx) { put(t, tableGoals, nil, &row[starling.Goal]{rec: &g}) })
	wantError(t, "with the goal of west", w.attempt(TypeSubmit, back), starling.ErrConflict)
}

func TestCatchUpDelaysNoDeployment(t *testing.T) {
	w := playUnfinished(t, "v1 v2:queued")
	w.edit(func(t *tx) {
		t.putDeployment(nil, &starling.Deployment{ID: "catch-up", App: "web", Home: "east", Order: starling.OrderCatchUp, Phase: starling.PhaseRollingOut})
	})
	wantEqual(t, "startable", jobIDs(w.fsm.View().Startable()), "d2")
}

func TestAppThatRunsNowhereIsDeletedAtOnce(t *testing.T) {
	for name, c := range map[string]struct {
		story string
		stop  bool
		want  starling.Phase
	}{
		"never deployed": {"", false, "succeeded"},
		"reverted":       {"v1!", false, "succeeded"},
		"stopped":        {"v1", true, "succeeded"},
		"running":        {"v1", false, "queued"},
	} {
		w := playUnfinished(t, c.story)
		if c.stop {
			w.do(TypeSubmit, Submit{ID: "stop", App: "web", Order: starling.OrderStop})
			w.rollOut("stop")
			w.succeed("stop")
		}
		wantEqual(t, name, w.do(TypeSubmit, Submit{ID: "del", App: "web", Order: starling.OrderDelete}).Deployment.Phase, c.want)
	}
}

func TestBuildOverTheQuotaFailsWithItsLog(t *testing.T) {
	for _, sandboxed := range []bool{false, true} {
		d := withWeb(t)
		d.do(TypeQuotaSet, QuotaSet{App: "web", Quota: starling.Quota{ArtifactBytes: 10}})
		d.do(TypeSubmit, Submit{ID: "d1", App: "web", SHA: commitNumber(1)})
		lease := d.do(TypeJobLease, JobLease{Worker: "w/0"}).Deployment.Lease
		artifact := starling.Artifact{Digest: digestOf("a"), Bytes: 11}
		got := d.do(TypeJobComplete, JobComplete{ID: "d1", Lease: lease, Artifact: artifact, Log: digestOf("log"), Sandboxed: sandboxed}).Deployment
		if got.Phase != starling.PhaseFailed || got.BuildLog != digestOf("log") || got.Sandboxed != sandboxed {
			t.Errorf("sandboxed: %t, %+v", sandboxed, got)
		}
	}
}

func TestReleaseNeedsNoRecordOfItsApp(t *testing.T) {
	w := playUnfinished(t, "v1:canary")
	w.edit(func(t *tx) { drop(t, tableApps, get[starling.App](t.reader, tableApps, byID, strKey("web"))) })
	wantEqual(t, "releases", len(w.play(t, "done").fsm.View().Releases("web")), 1)
}

func TestConditionalSubmissionNoticesAnother(t *testing.T) {
	east, _, _ := released(t, 1)
	sub := Submit{ID: "first", App: "web", Artifact: east.pushFor("web", "A"), IfNewest: new(east.fsm.View().NewestDeployment("web"))}
	east.must(east.cmd(TypeSubmit, sub))
	sub.ID = "second"
	if err := east.attempt(TypeSubmit, sub); !errors.Is(err, ErrNotNewest) {
		t.Errorf("got %v", err)
	}
}

func TestNewestDeploymentIsOfTheAppAndNoBuild(t *testing.T) {
	d := withWeb(t)
	d.do(TypeAppApply, AppApply{App: buildable("other")})
	d.do(TypeSubmit, Submit{ID: "d1", App: "web", SHA: commitNumber(1), IfNewest: new("")})
	wantError(t, "no longer the first", d.attempt(TypeSubmit, Submit{ID: "d2", App: "web", SHA: commitNumber(2), IfNewest: new("")}), starling.ErrUnavailable)
	d.do(TypeSubmit, Submit{ID: "d2", App: "web", SHA: commitNumber(2), IfNewest: new("d1")})
	d.do(TypeSubmit, Submit{ID: "o1", App: "other", SHA: commitNumber(3)})
	d.queueBuild("b1", 4)
	wantEqual(t, "newest", d.fsm.View().NewestDeployment("web"), "d2")
}

func TestBuildOfALostRegionIsReusedOnlyIfItsFilesAreHere(t *testing.T) {
	for _, c := range []struct {
		level        int
		placed, want bool
	}{{level: 5}, {level: 5, placed: true, want: true}, {level: 4, want: true}} {
		w := playAtLevel(t, c.level, "v1:building")
		artifact := starling.Artifact{Digest: digestOf("built")}
		w.do(TypeJobComplete, JobComplete{ID: "d1", Lease: w.job("d1").Lease, Artifact: artifact})
		if w.play(t, "takeover"); c.placed {
			w.do(TypeArtifactPlaced, ArtifactPlaced{Artifact: artifact.Digest})
		}
		wantEqual(t, fmt.Sprintf("%+v", c), w.do(TypeSubmit, Submit{ID: "again", App: "web", SHA: w.job("d1").SHA}).Deployment.CacheHit, c.want)
	}
}

func TestRollbackStartsWithTheCurrentTargetsFromLevel3(t *testing.T) {
	for level, want := range map[int]string{2: "v1 name == m1", 3: "v1 name == m2"} {
		w := playAtLevel(t, level, "on=m1 v1 on=m2 v2")
		w.do(TypeSubmit, Submit{ID: "back", App: "web", Rollback: true})
		wantEqual(t, fmt.Sprint("level ", level), w.play(t, "roll-out").runs(), want)
	}
}
