package control

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/internal/teststate"
)

func TestWhyABuildHasNoWorker(t *testing.T) {
	addWorker := func(w *world) { w.members = append(w.members, teststate.Node("east", "w2", starling.RoleWorker)) }
	fullDisk := func(w *world) { w.breakWorker(starling.FaultDiskFull) }
	signers := func(names ...string) func(*world) {
		return func(w *world) {
			w.app("web", func(a *starling.App) {
				a.Deploy.Provenance = &starling.ProvenanceDemand{Required: true, Signers: names}
			})
		}
	}
	selects := func(selector string) func(*world) {
		return func(w *world) { w.app("web", func(a *starling.App) { a.Build.Workers = selector }) }
	}
	dockerfile := func(selector string) func(*world) {
		return func(w *world) {
			w.app("web", func(a *starling.App) { a.Build = &starling.BuildSpec{Dockerfile: "Dockerfile", Workers: selector} })
			w.leader.Workers.Asked("w1", w.Now)
			w.leader.Workers.SetDockerfileSupport("w1", rpc.DockerfileSupport{Able: true})
		}
	}
	drain := func(w *world) {
		w.Must(raftfsm.TypeWorkerStanding, raftfsm.WorkerStanding{Name: "w1", Standing: starling.StandingDraining})
	}
	type steps = []func(*world)
	const blocked, queued = starling.WaitWorker, starling.WaitQueue
	for name, c := range map[string]struct {
		arrange    steps
		kind, text string
		why        []string
	}{
		"all slots are busy": {nil, queued, "no worker has a free slot",
			[]string{"1 live in region east, building no job", "number 1 of 1", "!Cordoned", "!did not finish", "!add a worker", "!Other regions", "!Nothing holds", "!about to start"}},
		"no worker is alive":                  {steps{func(w *world) { w.members[2].Alive = false }}, blocked, "no worker is available", []string{"region east has no live worker"}},
		"the only one is drained":             {steps{drain}, blocked, "cordoned or draining (w1)", []string{"Every worker that could run it"}},
		"one of two is drained":               {steps{addWorker, drain}, queued, "no worker has a free slot", []string{"draining workers take no builds: w1"}},
		"the only one is broken":              {steps{fullDisk}, blocked, "disk of worker w1 is too full", []string{"free up space there, or add a worker", "!free slot"}},
		"one of two is broken":                {steps{addWorker, fullDisk}, blocked, "disk of worker w1 is too full", []string{"2 live in region east"}},
		"one cannot build":                    {steps{func(w *world) { w.breakWorker(starling.FaultCannotBuild) }}, blocked, "on worker w1", []string{"repair it"}},
		"the signers are busy":                {steps{signers("east/w1")}, queued, "no worker of deploy.provenance.signers", []string{"Only the app's signers", "east/w1"}},
		"a broken one is no signer":           {steps{addWorker, signers("east/w2"), fullDisk}, queued, "no worker of deploy.provenance.signers", []string{"!too full"}},
		"the selected ones are busy":          {steps{selects("role == web")}, queued, "free slot", []string{"No worker that matches build.workers (role == web)"}},
		"none is selected":                    {steps{selects("role == gpu")}, blocked, "no live worker matches", nil},
		"those for Dockerfiles are busy":      {steps{dockerfile("")}, queued, "free slot", []string{"No worker that can build Dockerfiles"}},
		"selected for a Dockerfile, and busy": {steps{dockerfile("role == web")}, queued, "free slot", []string{"No worker that matches build.workers"}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 0)
			for _, step := range c.arrange {
				step(w)
			}
			id := w.submit(raftfsm.Submit{App: "web"})
			w.settle()
			wait := w.wantWaits(id, c.kind)[0]
			wantText(t, wait.Text, c.text)
			wantText(t, w.why(id), c.why...)
			if p := w.progressOfDeployment(id); wait.Blocked != (c.kind == blocked) || (p.Obstacle == wait.Text) != wait.Blocked {
				t.Errorf("the wait is %+v, and the obstacle %q", wait, p.Obstacle)
			}
		})
	}
}

func TestWhyNamesTheJobsAheadAndTheReasons(t *testing.T) {
	w := newWorld(t, 1)
	w.allMachines(keepsFetching)
	w.deploy("staged")
	w.lease(w.submit(raftfsm.Submit{App: "running"}))
	w.app("web")
	w.app("sibling", func(a *starling.App) {
		a.Source.Git, a.Deploy.Deadline = "https://example.org/web", starling.Duration(20*time.Minute)
	})
	w.app("other", func(a *starling.App) { a.Deploy.Deadline = starling.Duration(10 * time.Minute) })
	w.submit(raftfsm.Submit{App: "early"})
	id := w.submit(raftfsm.Submit{App: "web"})
	w.advance(time.Second)
	w.submit(raftfsm.Submit{App: "urgent", Priority: 5})
	w.submit(raftfsm.Submit{App: "other"})
	w.submit(raftfsm.Submit{App: "sibling"})
	w.submit(raftfsm.Submit{App: "later"})
	w.advance(time.Second)
	wantText(t, w.why(id), "building d2 on w1/d2 for 2s.", "number 6 of 6", "!of app web", "urgent (priority 5 is higher than 0)",
		"other (repositories take turns)", "sibling (due earlier)", "early (submitted earlier)")
	wantText(t, w.why("d5"), "number 1 of 6", "ahead of it: none")
}

func TestAnAppsJobsGoOneAtATime(t *testing.T) {
	commit, build := raftfsm.Submit{App: "web"}, raftfsm.Submit{App: "web", BuildOnly: &starling.BuildOnly{}}
	for name, c := range map[string]struct {
		both      raftfsm.Submit
		leased    bool
		text, why string
	}{
		"behind a build":       {build, false, "build d1 of the same app goes first", "one worker at a time"},
		"behind a queued one":  {commit, false, "d1 of the same app is queued ahead", "runs first: submitted earlier"},
		"behind one under way": {commit, true, "d1 of the same app is building", "has been building for 2s"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 0)
			first, second := w.submit(c.both), w.submit(c.both)
			if c.leased {
				w.lease(first)
			}
			w.advance(2 * time.Second)
			wantText(t, w.wantWaits(second, starling.WaitDeployment)[0].Text, c.text)
			wantText(t, w.why(second), c.why)
			w.members[2].Alive = false
			w.settle()
			w.wantWaits(second, starling.WaitDeployment, starling.WaitWorker)
			wantText(t, w.why(second), "no live worker", "!It is number")
		})
	}
}

func TestAPlanGoesBeforeQueuedDeploymentsOfLowerPriority(t *testing.T) {
	w := newWorld(t, 0)
	queued := w.submit(raftfsm.Submit{App: "web", Priority: 5})
	planned := *w.deployment(queued)
	firstWait := func(priority int) string {
		planned.ID, planned.Priority = "", priority
		return w.leader.PlannedWaits(w.view(), &planned, w.Now)[0].Kind
	}
	if same, higher := firstWait(5), firstWait(6); same != starling.WaitDeployment || higher != starling.WaitQueue {
		t.Errorf("the same priority waits for %s, and a higher one for %s", same, higher)
	}
	w.lease(queued)
	if got := firstWait(6); got != starling.WaitDeployment {
		t.Errorf("behind a running build, it waits for %s", got)
	}
}

func TestWhyDescribesARunningBuild(t *testing.T) {
	w := newWorld(t, 0)
	w.app("image", func(a *starling.App) { a.Source, a.Build = starling.SourceSpec{Image: "registry.example/web"}, nil })
	built, imported := w.submit(raftfsm.Submit{App: "web"}), w.submit(raftfsm.Submit{App: "image", Image: "registry.example/web:1"})
	w.lease(built)
	w.lease(imported)
	w.advance(4 * time.Second)
	wantText(t, w.why(built), "attempt 1 of 3", "for 4s (timeout 15m)", "last reported 4s ago", "!importing")
	w.elect(w.testRegion)
	wantText(t, w.why(imported), "(timeout 30m)", "has not heard from the worker", "importing registry.example/web:1")
}

func TestTheNextDeploymentLetsMachinesSeeARevertFirst(t *testing.T) {
	w := newWorld(t, 1)
	w.app("web", withStrategy(starling.Strategy{AutoRevert: true}))
	w.release("web")
	w.allMachines(failsToActivate)
	w.reach(w.deploy("web"), starling.PhaseFailed)
	w.allMachines(nil)
	next := w.deploy("web")
	w.advance(2 * time.Second)
	if wait := w.wantWaits(next, starling.WaitMachines)[0]; !wait.Until.Equal(w.Now.Add(time.Second)) {
		t.Errorf("2 s after the revert: %+v", wait)
	}
	w.advance(time.Second)
	w.wantPhase(next, starling.PhaseSucceeded)
}
