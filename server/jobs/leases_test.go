package jobs_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/workers"
	"github.com/starlingdeploy/starling/server/internal/servertest"
	"github.com/starlingdeploy/starling/server/jobs"
)

// jobs queues n jobs, of an app each so that none waits for another.
func queueJobs(b *servertest.Bench, from, n int) {
	b.T.Helper()
	for i := from; i < from+n; i++ {
		b.App(fmt.Sprintf("app-%d", i), nil)
		b.Submit(fmt.Sprintf("d%d", i), fmt.Sprintf("app-%d", i), starling.Digest{})
	}
}

func askOf(worker string, holding ...string) *workers.LeaseWaiter {
	return &workers.LeaseWaiter{Worker: worker, Holding: holding, Answered: make(chan workers.LeaseAnswer, 1)}
}

func workersOf(batch []*workers.LeaseWaiter) (out []string) {
	for _, a := range batch {
		out = append(out, a.Worker)
	}
	return out
}

// granted commits a batch's questions, in one entry, without telling the queue.
func granted(b *servertest.Bench, batch []*workers.LeaseWaiter) []raftfsm.Result {
	b.T.Helper()
	cmds, err := workers.LeaseCommands(batch, b.Clock.Now())
	if err != nil {
		b.T.Fatal(err)
	}
	res, err := b.Raft.Propose(context.Background(), cmds...)
	if err != nil {
		b.T.Fatal(err)
	}
	return res
}

func TestLeaseQueueAsksForNoMoreThanThereAre(t *testing.T) {
	b := servertest.OneRegion(t, 0)
	queueJobs(b, 0, 3)
	queue := workers.NewLeaseQueue()
	for i := range 10 {
		queue.Add(askOf(fmt.Sprintf("w1/%d", i)))
	}
	batch := queue.Take(b.FSM.View())
	if got := workersOf(batch); !slices.Equal(got, []string{"w1/0", "w1/1", "w1/2"}) {
		t.Fatalf("asked for %v, want the first three", got)
	}
	if again := queue.Take(b.FSM.View()); len(again) > 0 {
		t.Errorf("%v asked for jobs that were asked for", workersOf(again))
	}
	queueJobs(b, 3, 1)
	more := queue.Take(b.FSM.View()) // four wait, three of them are spoken for
	if got := workersOf(more); !slices.Equal(got, []string{"w1/3"}) {
		t.Errorf("asked for %v, want the one that is new", got)
	}
	seen := map[string]bool{}
	for _, r := range granted(b, append(batch, more...)) {
		if r.Err != nil || r.Deployment == nil || seen[r.Deployment.ID] || r.Deployment.Lease != r.Index {
			t.Fatalf("granted %+v", r)
		}
		seen[r.Deployment.ID] = true
	}
	queue.Done(batch)
	queue.Done(more)
	if again := queue.Take(b.FSM.View()); len(again) > 0 || len(queue.Waiting) != 6 || queue.UnderWay != 0 || len(queue.Busy) != 0 {
		t.Errorf("%v asked in vain, %d wait, %d under way of %v", workersOf(again), len(queue.Waiting), queue.UnderWay, queue.Busy)
	}
}

func TestLeaseQueueSeesToLostJobs(t *testing.T) {
	b := servertest.OneRegion(t, 0)
	queueJobs(b, 0, 1)
	granted(b, []*workers.LeaseWaiter{askOf("w1/0")})
	queue := workers.NewLeaseQueue()
	queue.Add(askOf("w1/1"))
	queue.Add(askOf("w1/0", "d0"))
	if batch := queue.Take(b.FSM.View()); len(batch) > 0 {
		t.Fatalf("%v asked though no job is free or lost", workersOf(batch))
	}
	queue.Add(askOf("w1/0")) // it has come back without its job
	batch := queue.Take(b.FSM.View())
	if got := workersOf(batch); !slices.Equal(got, []string{"w1/0"}) {
		t.Fatalf("asked for %v, want the one that has lost its job", got)
	}
	// It asks again before it has its answer: only what that was can tell whether the job is lost.
	queue.Add(askOf("w1/0"))
	if batch := queue.Take(b.FSM.View()); len(batch) > 0 {
		t.Fatalf("%v asked twice at once", workersOf(batch))
	}
	granted(b, batch)
	queue.Done(batch)
	if got := workersOf(queue.Take(b.FSM.View())); !slices.Equal(got, []string{"w1/0"}) {
		t.Errorf("asked for %v, want the one whose answer went astray", got)
	}
}

func TestLeaseQueueLeavesOutThoseWhoHaveGone(t *testing.T) {
	b := servertest.OneRegion(t, 0)
	queueJobs(b, 0, 1)
	queue := workers.NewLeaseQueue()
	gone, old, fresh, once := askOf("w1/0"), askOf("w1/1"), askOf("w1/1"), askOf("w1/2")
	once.Once = true
	for _, a := range []*workers.LeaseWaiter{gone, old, fresh, once} {
		queue.Add(a)
	}
	if got := <-old.Answered; got.Job != nil || got.Err != nil || got.Again {
		t.Errorf("the older question of a slot got %+v", got)
	}
	if !gone.Withdraw() {
		t.Fatal("a question cannot be taken back")
	}
	batch := queue.Take(b.FSM.View())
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
	b := servertest.OneRegion(t, 0)
	b.Elect()
	const slots, total = 64, 40
	ctx, stop := context.WithTimeout(t.Context(), testenv.Patience(t, 30*time.Second))
	defer stop()
	w := servertest.ClientOf(b.Server, servertest.USWorker)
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
				if len(leased) == total {
					stop()
				}
				mu.Unlock()
			}
		})
	}
	for i := range total / 2 {
		queueJobs(b, i, 1)
	}
	queueJobs(b, total/2, total/2)
	wg.Wait()
	if len(leased) != total {
		t.Fatalf("%d of %d jobs were leased", len(leased), total)
	}
	// A few more than total may be asked for: a job can end between the look and the entry.
	if n := b.Raft.Written(raftfsm.TypeJobLease); n < total || n > total+jobs.MaxGrantEntries {
		t.Errorf("%d questions in the log for %d jobs", n, total)
	}
}
