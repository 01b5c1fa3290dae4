package workers

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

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

func queueOf(slots ...*LeaseWaiter) *LeaseQueue {
	queue := NewLeaseQueue()
	for _, a := range slots {
		queue.Add(a)
	}
	return queue
}

// picks maps slots to the jobs that they are to lease.
type picks = map[string]string

// take returns the next batch, whose leases stay in flight.
func take(f *teststate.Region, queue *LeaseQueue) picks {
	got := picks{}
	for _, a := range queue.Take(f.FSM.View()) {
		got[a.Worker] = a.Pick
	}
	return got
}

func TestASlotThatHasLostItsJobGetsALease(t *testing.T) {
	f := teststate.New(t)
	f.Submit("d1", "web")
	f.Must(raftfsm.TypeJobLease, raftfsm.JobLease{Worker: "a/0"})
	if holding, lost := take(f, queueOf(askOf("a/0", "d1"))), take(f, queueOf(askOf("a/0"))); len(holding) > 0 || len(lost) != 1 {
		t.Errorf("while it holds the job: %v; without it: %v", holding, lost)
	}
}

func TestLeaseCommands(t *testing.T) {
	cmds, err := LeaseCommands([]*LeaseWaiter{{Worker: "a/0", Holding: []string{"d1"}, Pick: "d2"}}, time.Unix(1, 0))
	if err != nil {
		t.Fatal(err)
	}
	var got raftfsm.JobLease
	want := raftfsm.JobLease{Worker: "a/0", Holding: []string{"d1"}, Deployment: "d2", Images: true}
	if err := json.Unmarshal(cmds[0].Data, &got); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestOnlyUsableSlotsAreIdle(t *testing.T) {
	r, gone := newRegion(t), askOf("b/2")
	r.cordon("a")
	queue := queueOf(askOf("a/0"), askOf("b/0"), askOf("b/1"), gone)
	gone.Withdraw()
	if queue.Follow(&r.board, &JobLine{}, r.FSM.View(), r.Now); queue.IdleSlots() != 2 {
		t.Errorf("%d slots are idle, want 2", queue.IdleSlots())
	}
}
