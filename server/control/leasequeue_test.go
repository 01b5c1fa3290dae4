package control

import (
	"fmt"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func askOf(worker string, holding ...string) *LeaseWaiter {
	return &LeaseWaiter{Worker: worker, Holding: holding, Answered: make(chan LeaseAnswer, 1)}
}

func TestLeaseQueueIsBounded(t *testing.T) {
	queue := NewLeaseQueue()
	for i := range MaxLeaseAsks {
		queue.Waiting = append(queue.Waiting, askOf(fmt.Sprintf("w%d/0", i)))
	}
	last := askOf("late/0")
	queue.Add(last)
	if got := <-last.Answered; got.Err == nil || len(queue.Waiting) != MaxLeaseAsks {
		t.Errorf("%+v, %d wait", got, len(queue.Waiting))
	}
}

// The state shows two jobs while the lease of one of them has no answer yet: whoever only looks hears of the other.
func TestALookWaitsForLeasesUnderWay(t *testing.T) {
	f := newPopulation(t, 100)
	if err := f.apply(raftfsm.TypeAppApply, raftfsm.AppApply{App: starling.App{Name: "web", Source: starling.SourceSpec{Git: "https://example.org/web"}, Build: &starling.BuildSpec{Command: []string{"true"}, Output: "out"}, Deploy: starling.DeploySpec{Run: []string{"web"}}}}); err != nil {
		t.Fatal(err)
	}
	if err := f.apply(raftfsm.TypeSubmit, raftfsm.Submit{ID: "d-1", App: "web", SHA: strings.Repeat("1", 40), Regions: []string{"east"}}); err != nil {
		t.Fatal(err)
	}
	queue, before := NewLeaseQueue(), []*LeaseWaiter{askOf("w0/0")}
	queue.UnderWay = 1
	look := NewLeaseWaiter("w1/0", nil, true)
	queue.Add(look)
	if got := queue.Take(f.fsm.View()); len(got) > 0 || len(look.Answered) > 0 {
		t.Fatalf("%d leases, %d answers while it is not known which job is free", len(got), len(look.Answered))
	}
	queue.Done(before)
	if got := queue.Take(f.fsm.View()); len(got) != 1 || got[0] != look {
		t.Errorf("%d leases of the job that is left", len(got))
	}
	late := NewLeaseWaiter("w2/0", nil, true) // behind a lease that takes the only job
	queue.Add(late)
	if got := queue.Take(f.fsm.View()); len(got) > 0 || len(late.Answered) > 0 {
		t.Errorf("%d leases, %d answers", len(got), len(late.Answered))
	}
	if err := f.apply(raftfsm.TypeJobLease, raftfsm.JobLease{Worker: "w1/0"}); err != nil {
		t.Fatal(err)
	}
	queue.Done([]*LeaseWaiter{look})
	if got := queue.Take(f.fsm.View()); len(got) > 0 || len(late.Answered) != 1 {
		t.Errorf("%d leases, %d answers", len(got), len(late.Answered))
	}
}
