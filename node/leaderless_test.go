package node

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/raft/raftnode"
)

// More leaders: go test ./node -run TestALeadersDeath -v -leaders=30
var (
	leadersFlag = flag.Int("leaders", 3, "how many leaders TestALeadersDeathCostsAWait kills")
)

func medianAndMost(ds []time.Duration) (time.Duration, time.Duration) {
	ds = slices.Sorted(slices.Values(ds))
	return ds[len(ds)/2], ds[len(ds)-1]
}

// A leader's death, with the timing that servers have, leaves the region without one for
// seconds. What is submitted meanwhile at the others waits and succeeds, with a key or
// without, and is there once.
func TestALeadersDeathCostsAWaitAndNoError(t *testing.T) {
	// A new leader that misses its lease leaves submissions without a key undecided. So the lease is as long as
	// the default heartbeat timeout allows, and no other test runs meanwhile.
	r := newRig(t, 3, raftnode.Timing{LeaderLease: time.Second})
	r.leader()
	r.apply("a")
	var without, waits []time.Duration
	sent := 0
	for i := range *leadersFlag {
		l := r.leader()
		var others []*rigServer
		for _, s := range r.servers {
			if s != l {
				others = append(others, s)
			}
		}
		died := time.Now()
		l.kill() // first, because a submission that still reached it would have an unknown outcome
		type result struct {
			wait time.Duration
			err  error
		}
		results := make(chan result, 2*len(others))
		for n := range cap(results) {
			api, sub := others[n%len(others)].api(), starling.Submission{App: "a", SHA: shaOf(fmt.Sprint(i, n))}
			if n < len(others) {
				sub.IdempotencyKey = fmt.Sprintf("k%d-%d", i, n)
			}
			go func() {
				begun := time.Now()
				_, err := api.Submit(t.Context(), sub)
				results <- result{time.Since(begun), err}
			}()
		}
		r.leader()
		without = append(without, time.Since(died))
		for range cap(results) {
			got := <-results
			sent++
			waits = append(waits, got.wait)
			if got.err != nil {
				t.Errorf("a submission while the leader died: after %s: %v", got.wait, got.err)
			}
		}
		l.start()
	}
	ds, err := r.leader().api().Consistent().Deployments(t.Context(), starling.DeploymentFilter{App: "a", Limit: 1000})
	if err != nil || len(ds) != sent {
		t.Errorf("%d submissions made %d deployments: %v", sent, len(ds), err)
	}
	median, most := medianAndMost(without)
	wm, wx := medianAndMost(waits)
	t.Logf("%d leaders died: without a leader for %s (median), %s (most); submissions waited %s (median), %s (most)",
		len(without), median.Round(time.Millisecond), most.Round(time.Millisecond), wm.Round(time.Millisecond), wx.Round(time.Millisecond))
	if median > 10*time.Second {
		t.Errorf("without a leader for %s", median)
	}
}
