package traffic

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// The longest wait of a wave is 210 s by default.
func TestMachinesReportOftenOnlyWhileAnAnalysisCanRun(t *testing.T) {
	const s, fast = time.Second, 250 * time.Millisecond
	began := time.Unix(1e9, 0)
	goal := func(change func(*starling.Goal)) *starling.Goal {
		g := &starling.Goal{Deploy: *analysedSpec(), Stage: starling.StageActivate, Cutoff: starling.CutoffAll, Deadline: began.Add(time.Hour)}
		g.Deploy.Strategy.Traffic.Watch = starling.Duration(time.Minute)
		change(g)
		return g
	}
	complete, partial := goal(func(*starling.Goal) {}), goal(func(g *starling.Goal) { g.Cutoff /= 2 })
	for name, c := range map[string]struct {
		goal                *starling.Goal
		age, rollout, watch time.Duration
	}{
		"no goal":             {nil, 0, 10 * s, 10 * s},
		"no analysis":         {goal(func(g *starling.Goal) { g.Deploy.Strategy.Traffic = nil }), 0, 10 * s, 10 * s},
		"no watch":            {goal(func(g *starling.Goal) { g.Deploy.Strategy.Traffic.Watch = 0 }), 0, fast, 10 * s},
		"not activated":       {goal(func(g *starling.Goal) { g.Stage = starling.StageFetch }), 0, 10 * s, s},
		"a revert":            {goal(func(g *starling.Goal) { g.Kind = starling.KindRevert }), 0, 10 * s, s},
		"the first 10 s":      {complete, 10*s - 1, fast, s},
		"after them":          {complete, 10 * s, s, s},
		"the wait and watch":  {complete, 270*s - 1, s, s},
		"after both":          {complete, 270 * s, 10 * s, 10 * s},
		"waves remain":        {partial, time.Hour - 1, s, 10 * s},
		"the deadline passed": {partial, time.Hour, 10 * s, 10 * s},
	} {
		now := began.Add(c.age)
		if rollout, watch := Interval(c.goal, began, now), WatchInterval(c.goal, began, now); rollout != c.rollout || watch != c.watch {
			t.Errorf("%s: %s for the rollout and %s for the watch, want %s and %s", name, rollout, watch, c.rollout, c.watch)
		}
	}
}
