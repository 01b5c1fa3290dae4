package appstate_test

import (
	"testing"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestAnAppIsIdleOnceItsGoalHasReachedTheLastWave(t *testing.T) {
	s := serving(t, goal(1, 1, 0))
	if got := s.IdleRelease(); got != (starling.Digest{1}) {
		t.Errorf("idle with %v, want the running release", got)
	}
	for name, next := range map[string]*starling.Goal{
		"a download":            goal(2, 2, 1),
		"a switch":              goal(2, 1, 1, withEnv),
		"a wait for a wave":     goal(2, 3, 1, beforeWave),
		"other machines' waves": goal(2, 1, 1, selectingTargets),
	} {
		s := serving(t, goal(1, 1, 0), 3)
		if s.send(offer(next)); !s.IdleRelease().IsZero() {
			t.Errorf("idle during %s", name)
		}
	}
}

func TestAnAppIsNotIdleUnlessItsGoalRunsWithNothingToFetch(t *testing.T) {
	first := goal(1, 1, 0)
	for name, events := range map[string][]appstate.Event{
		"stopped":                     {offer(goal(2, 1, 1, asStop)), appstate.Switched{}},
		"failed":                      {offer(goal(2, 2, 1)), appstate.Switched{Running: first, Problem: errExited}},
		"fetching an earlier release": {offer(goal(2, 1, 1, withAssets(8))), appstate.ImageChecked{}},
	} {
		s := serving(t, first, 2)
		s.send(events...)
		same(t, name, s.IdleRelease(), starling.Digest{})
	}
}

func TestACopyNeedsRoomWithinKeep(t *testing.T) {
	keepTwo := func(g *starling.Goal) { g.Deploy.Keep = 2 }
	stopped := serving(t, goal(1, 1, 0))
	stopped.send(offer(goal(2, 1, 1, asStop)))
	for name, c := range map[string]struct {
		app  *script
		want bool
	}{
		"one of two releases": {serving(t, goal(1, 1, 0, keepTwo)), true},
		"two of two":          {serving(t, goal(2, 2, 1, keepTwo), 1), false},
		"an image":            {serving(t, goal(1, 1, 0, asImage)), false},
		"a stopped app":       {stopped, false},
		"no goal":             {newScript(t, appstate.Record{}), false},
	} {
		if got := c.app.HasRoomForCopy(); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
