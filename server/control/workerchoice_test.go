package control

import (
	"fmt"
	"testing"

	"github.com/starlingdeploy/starling/raftfsm"
)

func TestRepeatedBuildPrefersAnotherIdleWorker(t *testing.T) {
	f := newPopulation(t, 100)
	all := []string{"a/0", "b/0", "c/0"}
	for i, step := range []struct {
		idle []string
		want string
	}{{all, "a/0"}, {all, "b/0"}, {all, "c/0"}, {all, "a/0"}, {all[:1], "a/0"}, {all, "b/0"}} {
		queue, id := NewLeaseQueue(), fmt.Sprint("d", i) // a new queue, as under a new leader
		for age, slot := range step.idle {
			queue.Add(warm(slot, Warmth{"web": uint64(9 - age)}))
		}
		f.submit(id, "web")
		if got := f.lease(queue, queue.Take(f.fsm.View())); got[step.want] != "web" {
			t.Fatalf("build %d went to %v, want %s", i, got, step.want)
		}
		d, _ := f.fsm.View().Deployment(id)
		if err := f.apply(raftfsm.TypeJobFail, raftfsm.JobFail{ID: id, Lease: d.Lease, Reason: "exit 1"}); err != nil {
			t.Fatal(err)
		}
	}
}
