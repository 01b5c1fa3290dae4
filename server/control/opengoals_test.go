package control

import (
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestAGoalIsOpenWhileItIsDeployedOrWatched(t *testing.T) {
	w := newWorld(t, 1)
	w.allMachines(func(g *starling.Goal, r *starling.MachineReport) {
		if g.App == "staging" {
			keepsFetching(g, r)
		}
	})
	w.deploy("staging")
	w.release("done")
	w.app("watched", withStrategy(starling.Strategy{AutoRevert: true, Traffic: &starling.TrafficAnalysis{Watch: starling.Duration(5 * time.Minute)}}))
	w.release("watched")
	w.release("watched")
	var open []string
	for _, g := range w.leader.openGoals(w.view(), w.Now) {
		open = append(open, g.App)
	}
	if !slices.Equal(open, []string{"staging", "watched"}) {
		t.Errorf("open: %v", open)
	}
}
