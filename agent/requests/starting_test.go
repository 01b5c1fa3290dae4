package requests

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/proxy"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestAStartingMachineGivesNoEvidence(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		tracker := New(Config{Changed: func() {}, Take: func() []*proxy.Traffic {
			return answer("d1", starling.TrafficCounts{Requests: 2, Errors: 1, Latency: []int64{0, 1}})
		}})
		defer tracker.Serve(nil)
		expect := func(after time.Duration, errors, latency bool) {
			t.Helper()
			time.Sleep(after)
			if got := tracker.Report().Of("d1"); got.Crashed > 0 || (got.Total.Errors > 0) != errors || (got.Total.Timed() > 0) != latency {
				t.Errorf("got %+v", got)
			}
		}
		g := goal(1, 1, starling.StageActivate)
		tracker.SetStarting(true)
		tracker.Launching()
		tracker.Follow(g)
		tracker.Serve(g)
		tracker.Crashed(g)
		expect(15*time.Second, false, false)
		tracker.SetStarting(false)
		expect(backlogTime, false, false)
		expect(5*time.Second, true, false)
		expect(time.Minute, true, true)
	})
}
