package workers

import (
	"fmt"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/internal/teststate"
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
	f := teststate.New(t)
	if err := f.Apply(raftfsm.TypeAppApply, raftfsm.AppApply{App: starling.App{Name: "web", Source: starling.SourceSpec{Git: "https://example.org/web"}, Build: &starling.BuildSpec{Command: []string{"true"}, Output: "out"}, Deploy: starling.DeploySpec{Run: []string{"web"}}}}); err != nil {
		t.Fatal(err)
	}
	if err := f.Apply(raftfsm.TypeSubmit, raftfsm.Submit{ID: "d-1", App: "web", SHA: strings.Repeat("1", 40), Regions: []string{"east"}}); err != nil {
		t.Fatal(err)
	}
	queue, before := NewLeaseQueue(), []*LeaseWaiter{askOf("w0/0")}
	queue.UnderWay = 1
	look := NewLeaseWaiter("w1/0", nil, true)
	queue.Add(look)
	if got := queue.Take(f.FSM.View()); len(got) > 0 || len(look.Answered) > 0 {
		t.Fatalf("%d leases, %d answers while it is not known which job is free", len(got), len(look.Answered))
	}
	queue.Done(before)
	if got := queue.Take(f.FSM.View()); len(got) != 1 || got[0] != look {
		t.Errorf("%d leases of the job that is left", len(got))
	}
	late := NewLeaseWaiter("w2/0", nil, true) // behind a lease that takes the only job
	queue.Add(late)
	if got := queue.Take(f.FSM.View()); len(got) > 0 || len(late.Answered) > 0 {
		t.Errorf("%d leases, %d answers", len(got), len(late.Answered))
	}
	if err := f.Apply(raftfsm.TypeJobLease, raftfsm.JobLease{Worker: "w1/0"}); err != nil {
		t.Fatal(err)
	}
	queue.Done([]*LeaseWaiter{look})
	if got := queue.Take(f.FSM.View()); len(got) > 0 || len(late.Answered) != 1 {
		t.Errorf("%d leases, %d answers", len(got), len(late.Answered))
	}
}

// lease grants a batch its leases, as an entry of the log does, and returns the jobs by worker.
func lease(f *teststate.Region, queue *LeaseQueue, batch []*LeaseWaiter) map[string]string {
	apps := map[string]string{}
	for _, a := range batch {
		if err := f.Apply(raftfsm.TypeJobLease, raftfsm.JobLease{Worker: a.Worker, Holding: a.Holding, Deployment: a.Pick}); err != nil {
			f.T.Fatalf("%v", err)
		}
		for _, d := range f.FSM.View().BuiltBy(a.Worker) {
			apps[a.Worker] = d.App
		}
	}
	queue.Done(batch)
	return apps
}

func warm(worker string, warmth Warmth) *LeaseWaiter {
	a := NewLeaseWaiter(worker, nil, false)
	a.Warm = warmth
	return a
}
