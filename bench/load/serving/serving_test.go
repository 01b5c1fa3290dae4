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
		if err := r.outcome(Config{Deployments: 1}).Broken; (err != nil) != c.wrong || (len(r.Problems) > 0) != c.wrong || r.GoodReverted != c.goodReverted {
			t.Errorf("%+v: %v, %+v", c, err, r)
		}
	}
}

func TestOutagesThatFailARun(t *testing.T) {
	for counts, wrong := range map[outage.Counts]bool{{WithoutCause: 1}: true, {BrokenWithoutCause: 1}: true, {Exceeded: 1}: true, {ByFault: 1, ByBadRelease: 1, BrokenPages: 1}: false} {
		var r result
		r.addApp(&outage.Judge{Counts: counts})
		if err := r.outcome(Config{}).Broken; (err != nil) != wrong {
			t.Errorf("%+v: %v", counts, err)
		}
	}
}

func TestTooLittleActivityFailsARun(t *testing.T) {
	const (
		fewRequests = "requests that visitors sent: 999, fewer than --min-requests 1000"
		fewShipped  = "good releases that shipped: 2, fewer than --min-shipped 3"
	)
	minimums := Config{MinRequests: 1000, MinShipped: 3}
	for _, c := range []struct {
		config            Config
		requests, shipped int
		want              string
	}{
		{Config{}, 0, 0, ""},
		{minimums, 1000, 3, ""},
		{minimums, 1001, 4, ""},
		{minimums, 999, 3, fewRequests},
		{minimums, 1000, 2, fewShipped},
		{minimums, 999, 2, fewRequests + "\n" + fewShipped},
	} {
		r := result{Outcomes: map[starling.Phase]int{}}
		r.addApp(&outage.Judge{Requests: c.requests})
		for range c.shipped {
			r.addDeployment(&submission{kind: kindGood, Deployment: &starling.Deployment{Phase: starling.PhaseSucceeded}})
		}
		// Neither of these ships a release.
		r.addDeployment(&submission{kind: kindGood, Deployment: &starling.Deployment{Phase: starling.PhaseCancelled}})
		r.addDeployment(&submission{kind: kindRollback, Deployment: &starling.Deployment{Phase: starling.PhaseSucceeded}})
		got := ""
		if err := r.outcome(c.config).Broken; err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%d requests, %d shipped: got %q, want %q", c.requests, c.shipped, got, c.want)
		}
	}
}
