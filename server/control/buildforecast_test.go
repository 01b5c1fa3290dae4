package control

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/internal/teststate"
)

func TestWorkerWaitFollowsTheQueue(t *testing.T) {
	f := teststate.New(t)
	for _, name := range []string{"a", "b", "c"} {
		app := starling.App{Name: name, Source: starling.SourceSpec{Git: "https://example.org/" + name}, Build: &starling.BuildSpec{Command: []string{"true"}}}
		if err := f.Apply(raftfsm.TypeAppApply, raftfsm.AppApply{App: app}); err != nil {
			t.Fatal(err)
		}
		if err := f.Apply(raftfsm.TypeSubmit, raftfsm.Submit{ID: "d-" + name, App: name, SHA: strings.Repeat(name, 40), Regions: []string{"east"}}); err != nil {
			t.Fatal(err)
		}
	}
	if err := f.Apply(raftfsm.TypeJobLease, raftfsm.JobLease{Worker: "w/0"}); err != nil {
		t.Fatal(err)
	}
	v := f.FSM.View()
	running, _ := v.Deployment("d-a")
	last, _ := v.Deployment("d-c")
	buildSeconds := map[string]int64{"a": 100, "b": 20, "c": 70}
	stagesOf := func(d *starling.Deployment) []starling.StageEstimate {
		return []starling.StageEstimate{{Stage: starling.StageQueued}, {Stage: starling.StageBuild, MS: 1000 * buildSeconds[d.App]}}
	}
	planned := &starling.Deployment{Phase: starling.PhaseQueued}
	for name, tc := range map[string]struct {
		d                   *starling.Deployment
		idle, elapsed, want int64 // slots, seconds, seconds
	}{
		"one slot":         {planned, 0, 40, 60 + 20 + 70},
		"two slots":        {planned, 1, 40, 60},
		"three slots":      {planned, 2, 40, 20},
		"a free slot":      {planned, 3, 40, 0},
		"a late build":     {planned, 0, 500, 500 + 20 + 70},
		"higher priority":  {&starling.Deployment{Phase: starling.PhaseQueued, Priority: 1}, 0, 40, 60},
		"already built":    {&starling.Deployment{Phase: starling.PhaseQueued, Artifact: starling.Digest{1}}, 0, 40, 0},
		"already queued":   {last, 0, 40, int64(running.PhaseAt.Sub(last.PhaseAt)/time.Second) + 100 + 20},
		"already building": {running, 0, 40, 0},
	} {
		var r LeaderState
		r.IdleSlots.Store(tc.idle)
		forecast := r.forecastBuilds(v, running.PhaseAt.Add(time.Duration(tc.elapsed)*time.Second), stagesOf)
		if got := forecast.revise(tc.d, stagesOf(tc.d))[0]; got.MS/1000 != tc.want {
			t.Errorf("%s: got %+v, want %d s", name, got, tc.want)
		}
	}
}

func TestWorkerWaitForALateBuildUsesLongerBuilds(t *testing.T) {
	f := teststate.New(t)
	must := func(kind raftfsm.Type, payload any) {
		t.Helper()
		if err := f.Apply(kind, payload); err != nil {
			t.Fatal(err)
		}
	}
	start := func(id string) {
		must(raftfsm.TypeSubmit, raftfsm.Submit{ID: id, App: "a", SHA: strings.Repeat("a", 40), Regions: []string{"east"}})
		must(raftfsm.TypeJobLease, raftfsm.JobLease{Worker: "w/0"})
	}
	app := starling.App{Name: "a", Source: starling.SourceSpec{Git: "https://example.org/a"}, Build: &starling.BuildSpec{Command: []string{"true"}}}
	must(raftfsm.TypeAppApply, raftfsm.AppApply{App: app})
	for i, took := range []time.Duration{time.Second, 30 * time.Second, time.Second} {
		id := fmt.Sprint("d-", i)
		start(id)
		f.Now = f.Now.Add(took)
		must(raftfsm.TypeJobFail, raftfsm.JobFail{ID: id, Lease: f.FSM.View().Index(), Reason: "a test failed"})
	}
	start("d-late")
	for elapsed, want := range map[time.Duration]time.Duration{5 * time.Second: 25 * time.Second, 40 * time.Second: 40 * time.Second} {
		forecast := new(LeaderState).forecastBuilds(f.FSM.View(), f.Now.Add(elapsed), func(*starling.Deployment) []starling.StageEstimate {
			return []starling.StageEstimate{{Stage: starling.StageBuild, MS: 1000}}
		})
		if got := forecast.waits[0]; got != want {
			t.Errorf("after %s: got %s, want %s", elapsed, got, want)
		}
	}
}

func TestWorkerWaitIsSentAgainOnlyAfterALargeChange(t *testing.T) {
	b, now := newProgressBoard(), time.Unix(1e9, 0)
	for _, step := range []struct {
		left time.Duration
		sent uint64
	}{{100 * time.Second, 1}, {108 * time.Second, 1}, {20 * time.Second, 2}, {24 * time.Second, 2}} {
		b.take(starling.DeploymentProgress{Phase: starling.PhaseQueued, At: now, EndsAt: now.Add(step.left)})
		if b.version != step.sent {
			t.Errorf("with %s left: %d updates, want %d", step.left, b.version, step.sent)
		}
	}
}

func TestAPlanAddsTheWaitForTheFirstFreeSlot(t *testing.T) {
	w := newWorld(t, 1)
	for app, takes := range map[string]time.Duration{"slow": 100 * time.Second, "fast": 40 * time.Second} {
		for range 3 {
			id := w.lease(w.submit(raftfsm.Submit{App: app})).ID
			w.skip(takes)
			w.finishBuild(id)
			w.reach(id, starling.PhaseSucceeded)
		}
	}
	wantWait := func(when string, artifact starling.Digest, ms int64) {
		t.Helper()
		plan := starling.Plan{Stages: []starling.StageEstimate{{Stage: starling.StageQueued, MS: 500}}, TotalMS: 9500}
		w.leader.PlanWorkerWait(w.view(), &starling.Deployment{App: "web", Phase: starling.PhaseQueued, Artifact: artifact}, &plan, w.Now)
		if plan.Stages[0].MS != ms || plan.TotalMS != 9000+ms {
			t.Errorf("%s: %+v of %d ms, want %d ms", when, plan.Stages[0], plan.TotalMS, ms)
		}
	}
	var none starling.Digest
	wantWait("no slot is known", none, 500)
	w.lease(w.submit(raftfsm.Submit{App: "slow"}))
	wantWait("behind a slow build", none, 100_000)
	w.lease(w.submit(raftfsm.Submit{App: "fast"}))
	wantWait("behind a slow and a fast one", none, 40_000)
	wantWait("it needs no build", starling.Digest{1}, 500)
	w.skip(40 * time.Second)
	wantWait("a build that is due keeps a tenth of its time", none, 4000)
	w.leader.IdleSlots.Store(1)
	wantWait("a slot is free", none, 500)
}

func TestOnlyJobsThatWaitForASlotGetAForecast(t *testing.T) {
	w := newWorld(t, 0)
	w.lease(w.submit(raftfsm.Submit{App: "web"}))
	behind, waiting := w.submit(raftfsm.Submit{App: "web"}), w.submit(raftfsm.Submit{App: "api"})
	stages := []starling.StageEstimate{{Stage: starling.StageQueued}, {Stage: starling.StageBuild, MS: 1000}}
	forecast := w.leader.forecastBuilds(w.view(), w.Now, func(*starling.Deployment) []starling.StageEstimate { return stages })
	if got := forecast.revise(w.deployment(behind), stages); !slices.Equal(got, stages) {
		t.Errorf("behind a deployment of its app: %+v", got)
	}
	if got := forecast.revise(w.deployment(waiting), nil); got != nil {
		t.Errorf("before its stages are estimated: %+v", got)
	}
}

func TestOnlyAQueuedEndThatMovesByOverFiveSecondsIsNews(t *testing.T) {
	now := time.Unix(1e9, 0)
	for _, c := range []struct {
		phase starling.Phase
		shift time.Duration
		news  bool
	}{{starling.PhaseQueued, 5 * time.Second, false}, {starling.PhaseQueued, 6 * time.Second, true}, {starling.PhaseBuilding, 6 * time.Second, false}} {
		if got := queuedEndMoved(&starling.DeploymentProgress{Phase: c.phase, At: now, EndsAt: now.Add(c.shift)}, now); got != c.news {
			t.Errorf("%s, by %s: %t", c.phase, c.shift, got)
		}
	}
}

func TestALateBuildIsComparedOnlyWithLongerOnes(t *testing.T) {
	past := Past{own: []*starling.Deployment{{Timings: starling.Timings{BuildMS: 1000}}}}
	wantEqual(t, "as long as the longest", past.lateBuildTime(time.Second), 2*time.Second)
	wantEqual(t, "it needs a worker", needsWorker(&starling.Deployment{Phase: starling.PhaseBuilding}), false)
}
