package appstate_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func withWorker(worker starling.Process) func(*starling.Goal) {
	return func(g *starling.Goal) {
		worker.Run = []string{"./worker"}
		g.Deploy.Run, g.Deploy.Processes = nil, map[string]starling.Process{"web": {Run: []string{"./web"}}, "worker": worker}
	}
}

func (s *script) activation() (a appstate.Activate) {
	s.t.Helper()
	for _, e := range s.effects {
		if a, ok := e.(appstate.Activate); ok {
			return a
		}
	}
	s.t.Fatalf("nothing is activated: %#v", s.effects)
	return a
}

func TestAnActivationNamesWhatIsUnchanged(t *testing.T) {
	restart := func(g *starling.Goal) { g.Anew = g.Deployment }
	web := func(p starling.Process) func(*starling.Goal) {
		p.Run = []string{"./web"}
		return func(g *starling.Goal) { g.Deploy.Processes["web"] = p }
	}
	webEnv, webLeaves := web(starling.Process{Env: map[string]string{"A": "b"}}), web(starling.Process{Targets: "role == other"})
	withHook := func(g *starling.Goal) { g.Deploy.Hooks.Pre = []string{"./prepare"} }
	for name, c := range map[string]struct {
		next *starling.Goal
		want string
	}{
		"more copies":                       {goal(2, 1, 1, withWorker(starling.Process{Count: 3})), "{[web worker worker.2] true}"},
		"more copies, with a hook":          {goal(2, 1, 1, withWorker(starling.Process{Count: 3}), withHook), "{[web worker worker.2] true}"},
		"fewer copies":                      {goal(2, 1, 1, withWorker(starling.Process{})), "{[web worker] true}"},
		"a process leaves":                  {goal(2, 1, 1, withWorker(starling.Process{Targets: "role == other"})), "{[web] true}"},
		"a variable of one process":         {goal(2, 1, 1, withWorker(starling.Process{Count: 2, Env: map[string]string{"A": "b"}})), "{[web] true}"},
		"a variable of web":                 {goal(2, 1, 1, withWorker(starling.Process{Count: 2}), webEnv), "{[worker worker.2] false}"},
		"web leaves":                        {goal(2, 1, 1, withWorker(starling.Process{Count: 2}), webLeaves), "{[worker worker.2] true}"},
		"web leaves with its hook's helper": {goal(2, 1, 1, withWorker(starling.Process{Count: 2}), webLeaves, withHook), "{[worker.2] false}"},
		"a variable of all":                 {goal(2, 1, 1, withWorker(starling.Process{Count: 3}), withEnv), "{[] false}"},
		"new files":                         {goal(2, 2, 1, withWorker(starling.Process{Count: 3})), "{[] false}"},
		"a restart":                         {goal(2, 1, 1, withWorker(starling.Process{Count: 3}), restart), "{[] false}"},
	} {
		first := goal(1, 1, 0, withWorker(starling.Process{Count: 2}))
		s := serving(t, first, 2)
		s.send(offer(c.next))
		a := s.activation()
		if got := fmt.Sprint(a.Unchanged); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
		s.send(appstate.Switched{Running: a.Goal})
		if adoptsOlder := s.Record().Since == first.Generation; adoptsOlder != (len(a.Unchanged.Parts) > 0) {
			t.Errorf("%s: the next agent adopts processes since generation %s", name, s.Record().Since)
		}
	}
}

func TestNewTagsMoveAProcess(t *testing.T) {
	s := serving(t, goal(1, 1, 0), 2)
	for _, c := range []struct {
		event appstate.Event
		want  string
	}{
		{offer(goal(2, 2, 1, withWorker(starling.Process{Targets: "role == worker"}))), "[web]"},
		{appstate.Retagged{Tags: map[string]string{"role": "worker"}}, "[web worker]"},
		{appstate.Retagged{}, "[web]"},
	} {
		s.send(c.event)
		g := s.activation().Goal
		if got := fmt.Sprint(slices.Sorted(maps.Keys(g.Deploy.Processes))); got != c.want {
			t.Errorf("after %T it runs %s, want %s", c.event, got, c.want)
		}
		s.Observe(appstate.Observation{Health: appstate.Up})
		s.expect(appstate.Switched{Running: g}, "")
	}
}

func TestADrainWaitsForAJobWithinABound(t *testing.T) {
	draining := func() *script {
		s := serving(t, goal(1, 1, 0))
		s.Observe(appstate.Observation{Health: appstate.Up, Runs: []starling.Digest{{1}}})
		s.expect(appstate.Standing{Drained: true}, "")
		s.logs(appstate.Info, "scheduled job")
		s.now = s.now.Add(starling.JobDrainWait - 1)
		s.expect(appstate.Tick{}, "")
		return s
	}
	s := draining()
	s.Observe(appstate.Observation{Health: appstate.Up})
	s.expect(appstate.Tick{}, "stop")

	s = draining()
	s.now = s.now.Add(1)
	s.expect(appstate.Tick{}, "stop")

	draining().expect(offer(goal(2, 1, 1, asStop)), "stop")
	draining().expect(appstate.Standing{}, "")
}

func TestAJobKeepsItsRelease(t *testing.T) {
	s := serving(t, goal(2, 2, 0), 1)
	s.Observe(appstate.Observation{Health: appstate.Up, Runs: []starling.Digest{{1}}})
	s.expect(offer(goal(3, 2, 2, keepOne)), "adopt")
	s.Observe(appstate.Observation{Health: appstate.Up})
	s.expect(appstate.Tick{}, "remove 1")
}

func TestAJobOutlivesAMoveOfTheAppButNotItsStopOrADrain(t *testing.T) {
	moved := func() *script {
		s := serving(t, goal(1, 1, 0))
		s.Observe(appstate.Observation{Runs: []starling.Digest{{1}}})
		s.expect(offer(goal(2, 1, 1, elsewhere)), "stop")
		s.expect(appstate.Switched{}, "")
		s.expect(appstate.Tick{}, "")
		return s
	}
	moved().expect(offer(goal(3, 1, 1, asStop)), "stop")

	s := moved()
	s.expect(appstate.Standing{Drained: true}, "")
	same(t, "after the drain's wait", s.tickAfter(starling.JobDrainWait), "stop")
}
