package appstate_test

import (
	"testing"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestWhichReleasesAreRemoved(t *testing.T) {
	keeping := func(n int) *starling.Goal {
		g := goal(5, 5, 0, beforeWave)
		g.Deploy.Keep = n
		return g
	}
	for name, c := range map[string]struct {
		goal *starling.Goal
		want string
	}{
		"keep three":     {keeping(3), "remove 8, remove 9, remove 1"},
		"at least one":   {keeping(0), "remove 8, remove 9, remove 3, remove 2, remove 1"},
		"a deleted app":  {goal(5, 0, 0, asDeletion), "remove 8, remove 9, remove 4, remove 3, remove 2, remove 1, remove 5"},
		"without a goal": {nil, "remove 8, remove 9, remove 4, remove 3, remove 2, remove 1, remove 5"},
	} {
		begun, staged := appstate.ReleaseRecord{Artifact: starling.Digest{8}}, appstate.ReleaseRecord{Artifact: starling.Digest{9}, Complete: true, Unused: true}
		s := newScript(t, appstate.Record{Goal: c.goal, Releases: []appstate.ReleaseRecord{begun, staged}}, 4, 3, 2, 1, 5)
		same(t, name, s.send(appstate.Reconcile{}), c.want)
	}
}

func TestAReleaseStaysUntilItsImageCheckHasEnded(t *testing.T) {
	s := serving(t, goal(1, 1, 0), 2)
	s.send(offer(goal(2, 2, 1, asImage)))
	s.expect(offer(goal(3, 1, 1, keepOne)), "adopt")
	s.expect(appstate.ImageChecked{Interrupted: true}, "remove 2")
}
