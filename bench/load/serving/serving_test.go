package serving

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/bench/load/outage"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestBalancerFollowsAfterItsDelay(t *testing.T) {
	b := &balancer{delay: 5 * time.Second}
	b.add(time.Unix(0, 0), []starling.Endpoint{{Machine: "a", Health: starling.EndpointHealthy}, {Machine: "b", Health: starling.EndpointHealthy}})
	b.add(time.Unix(1, 0), []starling.Endpoint{{Machine: "a", Health: starling.EndpointAiling}, {Machine: "b", Health: starling.EndpointHealthy}})
	b.add(time.Unix(2, 0), []starling.Endpoint{{Machine: "a", Health: starling.EndpointAiling}})
	b.add(time.Unix(3, 0), nil)
	for i, want := range []string{"ab", "bb", "aa", ""} {
		now := time.Unix(int64(5+i), 0)
		if got := b.pick(now, 0).Machine + b.pick(now, 1).Machine; got != want {
			t.Errorf("after %d s: got %q, want %q", now.Unix(), got, want)
		}
	}
}

func TestDeploymentsThatFailARun(t *testing.T) {
	for _, c := range []struct {
		kind         kind
		phase        starling.Phase
		revertedBy   string
		goodReverted int
		wrong        bool
	}{
		{kindGood, starling.PhaseSucceeded, "", 0, false},
		{kindGood, starling.PhaseCancelled, "", 0, false},
		{kindGood, starling.PhaseFailed, "", 1, true},
		{kindGood, starling.PhaseSucceeded, "d-2", 1, true},
		{kindGood, starling.PhaseRollingOut, "", 0, true},
		{kindBad, starling.PhaseFailed, "", 0, false},
		{kindBad, starling.PhaseSucceeded, "d-2", 0, false},
		{kindBad, starling.PhaseSucceeded, "", 0, true},
		{kindRollback, starling.PhaseFailed, "", 0, true},
	} {
		r := result{Outcomes: map[starling.Phase]int{}}
		r.addDeployment(&submission{kind: c.kind, Deployment: &starling.Deployment{Phase: c.phase, RevertedBy: c.revertedBy}})
		if err := r.outcome(1).Broken; (err != nil) != c.wrong || (len(r.Problems) > 0) != c.wrong || r.GoodReverted != c.goodReverted {
			t.Errorf("%+v: %v, %+v", c, err, r)
		}
	}
}

func TestOutagesThatFailARun(t *testing.T) {
	for counts, wrong := range map[outage.Counts]bool{{WithoutCause: 1}: true, {Exceeded: 1}: true, {ByFault: 1, ByBadRelease: 1}: false} {
		var r result
		r.addApp(&outage.Judge{Counts: counts})
		if err := r.outcome(0).Broken; (err != nil) != wrong {
			t.Errorf("%+v: %v", counts, err)
		}
	}
}
