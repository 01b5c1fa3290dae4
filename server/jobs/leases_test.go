package server

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
)

// jobs queues n jobs, of an app each so that none waits for another.
func (b *bench) jobs(from, n int) {
	b.t.Helper()
	for i := from; i < from+n; i++ {
		b.app(fmt.Sprintf("app-%d", i), nil)
		b.submit(fmt.Sprintf("d%d", i), fmt.Sprintf("app-%d", i), starling.Digest{})
	}
}

func askOf(worker string, holding ...string) *control.LeaseWaiter {
	return &control.LeaseWaiter{Worker: worker, Holding: holding, Answered: make(chan control.LeaseAnswer, 1)}
}

func workersOf(batch []*control.LeaseWaiter) (out []string) {
	for _, a := range batch {
		out = append(out, a.Worker)
	}
	return out
}

// granted commits a batch's questions, in one entry, without telling the queue.
func (b *bench) granted(batch []*control.LeaseWaiter) []raftfsm.Result {
	b.t.Helper()
	cmds, err := control.LeaseCommands(batch, b.clock.Now())
	if err != nil {
		b.t.Fatal(err)
	}
	res, err := b.raft.Propose(context.Background(), cmds...)
	if err != nil {
		b.t.Fatal(err)
	}
	return res
}

func TestLeaseQueueAsksForNoMoreThanThereAre(t *testing.T) {
	b := oneRegion(t, 0)
	b.jobs(0, 3)
	queue := control.NewLeaseQueue()
	for i := range 10 {
		queue.Add(askOf(fmt.Sprintf("w1/%d", i)))
	}
	batch := queue.Take(b.fsm.View())
	if got := workersOf(batch); !slices.Equal(got, []string{"w1/0", "w1/1", "w1/2"}) {
		t.Fatalf("asked for %v, want the first three", got)
	}
	if again := queue.Take(b.fsm.View()); len(again) > 0 {
		t.Errorf("%v asked for jobs that were asked for", workersOf(again))
	}
	b.jobs(3, 1)
	more := queue.Take(b.fsm.View()) // four wait, three of them are spoken for
	if got := workersOf(more); !slices.Equal(got, []string{"w1/3"}) {
		t.Errorf("asked for %v, want the one that is new", got)
	}
	seen := map[string]bool{}
	for _, r := range b.granted(append(batch, more...)) {
		if r.Err != nil || r.Deployment == nil || seen[r.Deployment.ID] || r.Deployment.Lease != r.Index {
			t.Fatalf("granted %+v", r)
		}
		seen[r.Deployment.ID] = true
	}
	queue.Done(batch)
	queue.Done(more)
	if again := queue.Take(b.fsm.View()); len(again) > 0 || len(queue.Waiting) != 6 || queue.UnderWay != 0 || len(queue.Busy) != 0 {
		t.Errorf("%v asked in vain, %d wait, %d under way of %v", workersOf(again), len(queue.Waiting), queue.UnderWay, queue.Busy)
	}
}

func TestLeaseQueueSeesToLostJobs(t *testing.T) {
	b := oneRegion(t, 0)
	b.jobs(0, 1)
	b.granted([]*control.LeaseWaiter{askOf("w1/0")})
	queue := control.NewLeaseQueue()
	queue.Add(askOf("w1/1"))
	queue.Add(askOf("w1/0", "d0"))
	if batch := queue.Take(b.fsm.View()); len(batch) > 0 {
		t.Fatalf("%v asked though no job is free or lost", workersOf(batch))
	}
	queue.Add(askOf("w1/0")) // it has come back without its job
	batch := queue.Take(b.fsm.View())
	if got := workersOf(batch); !slices.Equal(got, []string{"w1/0"}) {
		t.Fatalf("asked for %v, want the one that has lost its job", got)
	}
	// It asks again before it has its answer: only what that was can tell whether the job is lost.
	queue.Add(askOf("w1/0"))
	if batch := queue.Take(b.fsm.View()); len(batch) > 0 {
		t.Fatalf("%v asked twice at once", workersOf(batch))
	}
	b.granted(batch)
	queue.Done(batch)
	if got := workersOf(queue.Take(b.fsm.View())); !slices.Equal(got, []string{"w1/0"}) {
		t.Errorf("asked for %v, want the one whose answer went astray", got)
	}
}

func TestLeaseQueueLeavesOutThoseWhoHaveGone(t *testing.T) {
	b := oneRegion(t, 0)
	b.jobs(0, 1)
	queue := control.NewLeaseQueue()
	gone, old, fresh, once := askOf("w1/0"), askOf("w1/1"), askOf("w1/1"), askOf("w1/2")
	once.Once = true
	for _, a := range []*control.LeaseWaiter{gone, old, fresh, once} {
		queue.Add(a)
	}
	if got := <-old.Answered; got.Job != nil || got.Err != nil || got.Again {
		t.Errorf("the older question of a slot got %+v", got)
	}
	if !gone.Withdraw() {
		t.Fatal("a question cannot be taken back")
	}
	batch := queue.Take(b.fsm.View())
	if len(batch) != 1 || batch[0] != fresh || len(queue.Waiting) != 0 {
		t.Fatalf("asked for %v, %d wait", workersOf(batch), len(queue.Waiting))
	}
	if fresh.Withdraw() {
		t.Error("a question was taken back that is under way")
	}
	if got := <-once.Answered; got.Job != nil || got.Err != nil || got.Again {
		t.Errorf("who does not wait got %+v", got)
	}
}

// Many slots wait, jobs come one by one and in bursts: each is leased once, and the
// questions of those who get none cost nothing.
func TestManyWorkersFewJobs(t *testing.T) {
	b := oneRegion(t, 0)
	b.elect()
	const slots, jobs = 64, 40
	ctx, stop := context.WithTimeout(t.Context(), 30*time.Second)
	defer stop()
	w := clientOf(b.server, usWorker)
	var mu sync.Mutex
	leased := map[string]uint64{}
	var wg sync.WaitGroup
	for slot := range slots {
		wg.Go(func() {
			var holding []string
			for ctx.Err() == nil {
				job, err := w.Lease(ctx, rpc.LeaseRequest{Slot: slot, Holding: holding, WaitMS: 20_000})
				if err != nil && ctx.Err() == nil {
					t.Errorf("slot %d: %v", slot, err)
					return
				}
				if job == nil {
					continue
				}
				holding = append(holding, job.Deployment)
				mu.Lock()
				if leased[job.Deployment] != 0 || job.Attempt != 1 {
					t.Errorf("%s was leased twice, attempt %d", job.Deployment, job.Attempt)
				}
				leased[job.Deployment] = job.Lease
				if len(leased) == jobs {
					stop()
				}
				mu.Unlock()
			}
		})
	}
	for i := range jobs / 2 {
		b.jobs(i, 1)
	}
	b.jobs(jobs/2, jobs/2)
	wg.Wait()
	if len(leased) != jobs {
		t.Fatalf("%d of %d jobs were leased", len(leased), jobs)
	}
	// A few more than jobs may be asked for: a job can end between the look and the entry.
	if n := b.raft.written(raftfsm.TypeJobLease); n < jobs || n > jobs+maxGrantEntries {
		t.Errorf("%d questions in the log for %d jobs", n, jobs)
	}
}
