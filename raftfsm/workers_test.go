package raftfsm

import (
	"fmt"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestWorkerCordonSurvivesRestores(t *testing.T) {
	d := newDriver(t)
	before := snapshotOf(t, d.fsm)
	d.must(d.cmd(TypeWorkerStanding, WorkerStanding{Name: "w", Standing: starling.StandingDraining, Cordon: true}))
	for name, v := range map[string]View{
		"older snapshot": d.restoreListing(t, before, d.fsm.View()),
		"new servers":    d.restoreListing(t, snapshotOf(t, d.fsm), New("east").View()),
	} {
		if w, ok := v.DrainingWorker("w"); !ok || !w.Cordon {
			t.Errorf("%s: %+v", name, w)
		}
	}
}

func TestWorkerStandings(t *testing.T) {
	d := newDriver(t)
	for _, c := range []struct {
		WorkerStanding
		event, listed string
	}{
		{WorkerStanding{Name: "b", Standing: "active"}, "", ""},
		{WorkerStanding{Name: "b", Standing: "draining"}, "b is draining", "b:draining"},
		{WorkerStanding{Name: "b", Standing: "draining"}, "", "b:draining"},
		{WorkerStanding{Name: "b", Standing: "draining", Cordon: true}, "b is cordoned", "b:cordoned"},
		{WorkerStanding{Name: "a", Standing: "draining"}, "a is draining", "a:draining b:cordoned"},
		{WorkerStanding{Name: "b", Standing: "active"}, "b is active", "a:draining"},
	} {
		var events []string
		if c.event != "" {
			events = []string{"worker.standing " + c.event}
		}
		before := d.index
		d.do(TypeWorkerStanding, c.WorkerStanding)
		wantEqual(t, fmt.Sprint("events of ", c), d.eventsSince(before), events)
		wantEqual(t, fmt.Sprint("after ", c), joinNames(d.fsm.View().DrainingWorkers(), func(w *WorkerStanding) string { return w.Name + ":" + w.Text() }), c.listed)
	}
	for _, bad := range []WorkerStanding{{Name: "a/0", Standing: "draining"}, {Standing: "draining"}, {Name: "a", Standing: "revoked"}, {Name: "c"}} {
		if err := d.attempt(TypeWorkerStanding, bad); !starling.IsInvalid(err) {
			t.Errorf("%+v: %v", bad, err)
		}
	}
}

func TestAtMost4096WorkersDrain(t *testing.T) {
	d := newDriver(t)
	d.edit(func(t *tx) {
		for i := range 4095 {
			put(t, tableWorkers, nil, &row[WorkerStanding]{rec: &WorkerStanding{Name: fmt.Sprint("w", i), Standing: "draining"}})
		}
	})
	d.do(TypeWorkerStanding, WorkerStanding{Name: "last", Standing: "draining"})
	wantError(t, "one more", d.attempt(TypeWorkerStanding, WorkerStanding{Name: "more", Standing: "draining"}), starling.ErrConflict)
	d.do(TypeWorkerStanding, WorkerStanding{Name: "last", Standing: "draining", Cordon: true})
	d.do(TypeWorkerStanding, WorkerStanding{Name: "last", Standing: "active"})
	d.do(TypeWorkerStanding, WorkerStanding{Name: "more", Standing: "draining"})
}

func TestWhichWorkersGetAJob(t *testing.T) {
	plain := starling.BuildSpec{Command: []string{"make"}}
	selecting := starling.BuildSpec{Command: []string{"make"}, Workers: "gpu == yes"}
	dockerfile := starling.BuildSpec{Dockerfile: "Dockerfile"}
	for name, c := range map[string]struct {
		build          starling.BuildSpec
		worker, picked string
		leased         bool
	}{
		"in service":               {plain, "w1/0", "", true},
		"draining":                 {plain, "w/0", "", false},
		"draining and picked":      {plain, "w/0", "d1", false},
		"a selector":               {selecting, "w1/0", "", false},
		"a selector, picked":       {selecting, "w1/0", "d1", true},
		"a selector, another pick": {selecting, "w1/0", "d2", false},
		"a Dockerfile":             {dockerfile, "w1/0", "", false},
		"a Dockerfile, picked":     {dockerfile, "w1/0", "d1", true},
	} {
		d := withWeb(t)
		d.changeWeb(func(a *starling.App) { a.Build = &c.build })
		d.do(TypeWorkerStanding, WorkerStanding{Name: "w", Standing: "draining"})
		d.do(TypeSubmit, Submit{ID: "d1", App: "web", SHA: commitNumber(1)})
		wantEqual(t, name, d.do(TypeJobLease, JobLease{Worker: c.worker, Deployment: c.picked, Images: true}).Deployment != nil, c.leased)
	}
}

func TestJobsOfAWorker(t *testing.T) {
	hook := func(state starling.HookState, region, worker string) []starling.HookRun {
		return []starling.HookRun{{Scope: starling.HookRegion, State: state, Region: region, Worker: worker}}
	}
	for name, c := range map[string]struct {
		job  starling.Deployment
		want []string
	}{
		"its build":                  {starling.Deployment{Home: "east", Phase: "building", Worker: "w/1"}, []string{"d"}},
		"a finished build":           {starling.Deployment{Home: "east", Phase: "replicating", Worker: "w/1"}, nil},
		"a build in another region":  {starling.Deployment{Home: "west", Phase: "building", Worker: "w/1"}, nil},
		"a build of a longer name":   {starling.Deployment{Home: "east", Phase: "building", Worker: "w2/1"}, nil},
		"its hook for another home":  {starling.Deployment{Home: "west", Phase: "rolling_out", Hooks: hook(starling.HookRunning, "east", "w/hook")}, []string{"d"}},
		"a finished hook":            {starling.Deployment{Home: "east", Phase: "rolling_out", Hooks: hook(starling.HookDone, "east", "w/hook")}, nil},
		"a hook in another region":   {starling.Deployment{Home: "east", Phase: "rolling_out", Hooks: hook(starling.HookRunning, "west", "w/hook")}, nil},
		"the hook of another worker": {starling.Deployment{Home: "east", Phase: "rolling_out", Hooks: hook(starling.HookRunning, "east", "v/hook")}, nil},
	} {
		d := newDriver(t)
		c.job.ID, c.job.App = "d", "web"
		d.edit(func(t *tx) { t.putDeployment(nil, &c.job) })
		wantEqual(t, name, d.fsm.View().JobsOf("w"), c.want)
	}
}
