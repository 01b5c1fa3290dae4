package appstate_test

import (
	"testing"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestWhenTheRunningReleaseServesThroughAFailedStart(t *testing.T) {
	proxiedImage := func(g *starling.Goal) {
		g.Deploy.Container, g.Deploy.Switch = &starling.Container{}, starling.SwitchProxy
		g.Deploy.Health = &starling.Health{HTTP: "http://127.0.0.1:$PORT/"}
	}
	servingBeside := func(both, next func(*starling.Goal)) bool {
		s := serving(t, goal(1, 1, 0, proxiedImage, both), 2)
		s.send(offer(goal(2, 2, 1, proxiedImage, both, next)))
		for _, e := range s.effects {
			if check, ok := e.(appstate.CheckImage); ok {
				return check.Serving != nil
			}
		}
		t.Fatalf("no image check among %v", s.effects)
		return false
	}
	unchanged := func(*starling.Goal) {}
	otherCheck := func(g *starling.Goal) { g.Deploy.Health.HTTP += "healthz" }
	if !servingBeside(unchanged, unchanged) || !servingBeside(unchanged, otherCheck) || servingBeside(unchanged, withEnv) {
		t.Error("it serves only if the processes' settings stay")
	}
	named := func(name string) func(*starling.Goal) {
		return func(g *starling.Goal) {
			g.Deploy.Processes = map[string]starling.Process{name: {Run: []string{"./web"}, Switch: starling.SwitchProxy, Health: g.Deploy.Health}}
		}
	}
	if !servingBeside(named("web"), unchanged) || servingBeside(named("web"), named("site")) {
		t.Error("it serves only if its processes keep their names")
	}
	for name, change := range map[string]func(*starling.Goal){
		"an approval":            func(g *starling.Goal) { g.Deploy.Strategy.Approval = true },
		"a migration":            func(g *starling.Goal) { g.Deploy.Hooks.Deployment = &starling.OnceHooks{Pre: []string{"migrate"}} },
		"a region's hook":        func(g *starling.Goal) { g.Deploy.Hooks.Region = &starling.OnceHooks{Pre: []string{"migrate"}} },
		"a machine's hook":       func(g *starling.Goal) { g.Deploy.Hooks.Pre = []string{"prepare"} },
		"a shared port":          func(g *starling.Goal) { g.Deploy.Switch = "" },
		"one copy at a time":     func(g *starling.Goal) { g.Deploy.Alone = true },
		"no check":               func(g *starling.Goal) { g.Deploy.Health = nil },
		"a command as its check": func(g *starling.Goal) { g.Deploy.Health = &starling.Health{Exec: []string{"curl", "$PORT"}} },
	} {
		if servingBeside(change, unchanged) {
			t.Errorf("%s needs the trial container", name)
		}
	}
}

func TestTheRunningReleaseIsCheckedAgainOnlyForItsAssets(t *testing.T) {
	serving(t, goal(1, 1, 0, asImage)).expect(offer(goal(2, 1, 1, asImage)), "adopt")

	s := serving(t, goal(1, 1, 0))
	s.expect(offer(goal(2, 1, 1, withAssets(), asRevert)), "")
	s.expect(appstate.ImageChecked{}, "adopt")
}

func TestAFailedImageCheckIsLoggedAndEndsTheGoalUnlessTheDiskIsFull(t *testing.T) {
	for problem, want := range map[*appstate.Problem]starling.MachineState{errExited: starling.MachineFailed, errDiskFull: starling.MachineFetching} {
		s := serving(t, goal(1, 1, 0), 2)
		s.send(offer(goal(2, 2, 1, asImage)), appstate.ImageChecked{Problem: problem})
		s.logs(appstate.Error, problem.Text)
		same(t, problem.Text, s.report().State, want)
	}
}
