package appstate_test

import (
	"testing"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestWhichGoalsKeepTheRunningProcesses(t *testing.T) {
	type change = func(*starling.Goal)
	restartedBy := func(deployment string) change { return func(g *starling.Goal) { g.Anew = deployment } }
	checking := func(address string) change {
		return func(g *starling.Goal) { g.Deploy.Health = &starling.Health{TCP: address} }
	}
	switching := func(defaults starling.Defaults, method starling.SwitchMethod) change {
		return func(g *starling.Goal) { g.Deploy.Defaults, g.Deploy.Switch = defaults, method }
	}
	const first, latest = starling.DefaultsStopFirst, starling.LatestDefaults
	for name, c := range map[string]struct {
		running, next change
		want          bool
	}{
		"a deployment after a restart":     {restartedBy("d1"), restartedBy(""), true},
		"the same restart":                 {restartedBy("d1"), restartedBy("d1"), true},
		"another restart":                  {restartedBy("d1"), restartedBy("d2"), false},
		"the same health check":            {checking(":80"), checking(":80"), true},
		"another health check":             {checking(":80"), checking(":81"), false},
		"new defaults that change sockets": {switching(first, ""), switching(latest, ""), false},
		"new defaults behind the proxy":    {switching(first, starling.SwitchProxy), switching(latest, starling.SwitchProxy), true},
		"the default method, now named":    {switching(first, ""), switching(first, starling.SwitchStopFirst), true},
	} {
		rec := appstate.Record{Running: goal(1, 1, 0, c.running)}
		same(t, name, rec.Adoptable(goal(2, 1, 1, c.next)), c.want)
	}
}

func TestDeployingAnUnhealthyReleaseAgainRestartsAllOfIt(t *testing.T) {
	s := serving(t, goal(1, 1, 0))
	s.Observe(timingOut)
	s.expect(offer(goal(2, 1, 1)), "activate 1")
	same(t, "what stays", s.activation().Unchanged, appstate.Unchanged{})
}
