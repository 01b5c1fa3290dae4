package jobs_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/bounds"
	"github.com/starlingdeploy/starling/server/internal/servertest"
	"github.com/starlingdeploy/starling/server/raft/replica"
)

var readOnly = rpc.WorkerFault{Fault: starling.FaultDiskReadOnly, Detail: "open work"}

// withWorkers returns a region with n workers, in which the build d1 is queued.
func withWorkers(t *testing.T, n int) (*servertest.Bench, *replica.Term, []*rpc.Client) {
	t.Helper()
	var nodes []starling.Node
	for i := range n {
		nodes = append(nodes, servertest.Node("us", fmt.Sprint("w", i), starling.RoleWorker))
	}
	b := servertest.NewBench(t, "us", nil, nodes...)
	term := b.Elect()
	var workers []*rpc.Client
	for i, node := range nodes {
		workers = append(workers, servertest.ClientOf(b.Server, node))
		reportDisk(t, workers[i], rpc.WorkerDisk{})
	}
	queueBuild(b, "d1")
	return b, term, workers
}

func queueBuild(b *servertest.Bench, id string) {
	b.App("app-"+id, nil)
	b.Submit(id, "app-"+id, starling.Digest{})
}

// wantLease asks for a job. An empty id means that there must be none.
func wantLease(t *testing.T, w *rpc.Client, id string) *rpc.Job {
	t.Helper()
	job, err := w.Lease(t.Context(), rpc.LeaseRequest{Refs: true, Images: true, Acknowledges: true})
	if err != nil || (job == nil) != (id == "") || job != nil && job.Deployment != id {
		t.Fatalf("leased %+v, %v, want %q", job, err, id)
	}
	return job
}

func failBuild(t *testing.T, w *rpc.Client, id string, retry *rpc.WorkerFault) {
	t.Helper()
	if err := w.Fail(t.Context(), id, rpc.FailRequest{Lease: wantLease(t, w, id).Lease, Reason: "the cause", Retry: retry}); err != nil {
		t.Fatal(err)
	}
}

func whyText(t *testing.T, b *servertest.Bench, id string) string {
	t.Helper()
	why, err := b.Server.Status.Why(t.Context(), id, "", "")
	if err != nil {
		t.Fatal(err)
	}
	return servertest.Text(t, why.Answer)
}

func TestRetryGoesToAnotherWorker(t *testing.T) {
	b, term, w := withWorkers(t, 2)
	failBuild(t, w[0], "d1", &readOnly)
	if got := term.State.BrokenNodes(term.Now()); len(got) != 1 || got[0].Node != "w0" || got[0].Fault != readOnly.Fault {
		t.Errorf("broken: %+v", got)
	}
	wantLease(t, w[0], "")
	failBuild(t, w[1], "d1", nil)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseFailed)
}

func TestRetryOnTheOnlyWorkerIsBounded(t *testing.T) {
	b, term, w := withWorkers(t, 1)
	for range starling.MaxBuildAttempts {
		failBuild(t, w[0], "d1", &readOnly)
	}
	servertest.Contains(t, b.Deployment("d1").Reason, "the cause")
	queueBuild(b, "d2")
	servertest.Contains(t, whyText(t, b, "d2"), "w0", "read-only")
	b.Clock.Advance(24 * time.Hour)
	reportDisk(t, w[0], rpc.WorkerDisk{SelfTest: readOnly})
	b.Look(term)
	servertest.Contains(t, b.Deployment("d2").Reason, "w0", "read-only")
}

func TestRetryThatFailsEverywhereExcludesNoWorker(t *testing.T) {
	b, term, w := withWorkers(t, 2)
	failBuild(t, w[0], "d1", &rpc.WorkerFault{})
	failBuild(t, w[1], "d1", &rpc.WorkerFault{})
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseFailed)
	if got := term.State.BrokenNodes(term.Now()); len(got) > 0 {
		t.Errorf("broken: %+v", got)
	}
}

func TestRetryThatSucceedsPausesTheFirstWorker(t *testing.T) {
	b, _, w := withWorkers(t, 2)
	for i, pause := range []time.Duration{5 * time.Second, 10 * time.Second, 20 * time.Second} {
		b.Clock.Advance(time.Second)
		id := fmt.Sprint("d", i+1)
		failBuild(t, w[0], id, &rpc.WorkerFault{})
		job := wantLease(t, w[1], id)
		if err := servertest.Complete(t, b, w[1], job, job.SHA); err != nil {
			t.Fatal(err)
		}
		queueBuild(b, fmt.Sprint("d", i+2))
		b.Clock.Advance(pause - time.Second)
		wantLease(t, w[0], "")
	}
	reportDisk(t, w[1], rpc.WorkerDisk{SelfTest: readOnly})
	wantLease(t, w[0], "d4") // no other worker is left
}

func TestRetryOfAnUnacknowledgedBuild(t *testing.T) {
	b, term, w := withWorkers(t, 2)
	queueBuild(b, "d2")
	wantLease(t, w[0], "d1")
	if err := w[1].Heartbeat(t.Context(), "d2", rpc.HeartbeatRequest{Lease: wantLease(t, w[1], "d2").Lease}); err != nil {
		t.Fatal(err)
	}
	b.Clock.Advance(rpc.AcknowledgeWithin + time.Second)
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseQueued)
	servertest.WantPhase(t, b.Deployment("d2"), starling.PhaseBuilding)
	servertest.Contains(t, whyText(t, b, "d1"), "w0", "does not answer")
	wantLease(t, w[0], "")
}

func TestRetryOfAHookThatHasNotStarted(t *testing.T) {
	b, term, w := servertest.UntilHook(t, servertest.WithHooks)
	job, err := w.HookLease(t.Context(), rpc.HookLeaseRequest{Acknowledges: true})
	if err != nil || job == nil {
		t.Fatal(job, err)
	}
	call := rpc.HookCall{Hook: job.Run.Name(), Lease: job.Run.Lease}
	b.Clock.Advance(rpc.AcknowledgeWithin + time.Second)
	term.State.Decide(b.FSM.View(), term.Now())
	if err := w.HookHeartbeat(t.Context(), "d1", call); !errors.Is(err, starling.ErrFenced) {
		t.Fatalf("the hook may start while its requeue is being committed: %v", err)
	}
	b.Look(term)
	for _, want := range []starling.HookState{starling.HookWaiting, starling.HookFailed} {
		call.Lease = servertest.TakeHook(t, w, call.Hook).Run.Lease
		if err := w.HookEnd(t.Context(), "d1", rpc.HookEndRequest{HookCall: call, Failed: true, Reason: "the cause", Retry: &readOnly}); err != nil {
			t.Fatal(err)
		}
		if got := b.Deployment("d1").Hooks[0]; got.State != want {
			t.Fatalf("got %+v, want %s", got, want)
		}
	}
}

func TestRepositoriesShareSlots(t *testing.T) {
	for _, slots := range []int{1, 4} {
		b := servertest.OneRegion(t, 0)
		for _, id := range []string{"a1", "a2", "a3", "a4", "b1", "b2"} {
			b.App(id, func(a *starling.App) {
				a.Source.Git = "https://git.example/" + id[:1]
				if id[0] == 'b' {
					a.Deploy.Deadline *= 2
				}
			})
			b.Submit(id, id, starling.Digest{})
			b.Clock.Advance(time.Second)
		}
		b.Elect()
		want, w := []string{"a1", "b1", "a2", "b2"}, servertest.ClientOf(b.Server, servertest.USWorker)
		for i, id := range want {
			servertest.Contains(t, whyText(t, b, id), fmt.Sprintf("number %d of 6", i+1))
		}
		var got []string
		for i := range want {
			b.Clock.Advance(time.Second)
			job, err := w.Lease(t.Context(), rpc.LeaseRequest{Slot: i % slots})
			if err != nil || job == nil {
				t.Fatal(job, err)
			}
			if got = append(got, job.Deployment); slots == 1 {
				b.Must(raftfsm.TypeJobFail, raftfsm.JobFail{ID: job.Deployment, Lease: job.Lease, Reason: "a test failed"})
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%d slots: got %v, want %v", slots, got, want)
		}
	}
}

func TestWhyNamesIdleWorkersElsewhere(t *testing.T) {
	b, term, _ := withWorkers(t, 1)
	term.State.Dirs.Learn(rpc.MirrorBatch{Directory: rpc.Directory{Region: "absent", IdleWorkers: 9}}, term.Now().Add(-bounds.RegionSeenWithin))
	for region, idle := range map[string]int{"ap": 1, "eu": 2, "sa": 0} {
		term.State.Dirs.Learn(rpc.MirrorBatch{Directory: rpc.Directory{Region: region, IdleWorkers: idle}}, term.Now())
	}
	servertest.Contains(t, whyText(t, b, "d1"), ": 2 in eu, 1 in ap.", "starling app move app-d1 eu")
}

func TestRestartedWorkerDoesNotRepeatItsHook(t *testing.T) {
	_, _, w := servertest.UntilHook(t, servertest.WithHooks)
	for _, want := range []bool{true, false} {
		if job, err := w.HookLease(t.Context(), rpc.HookLeaseRequest{}); err != nil || (job != nil) != want {
			t.Errorf("leased %t, want %t: %v", job != nil, want, err)
		}
	}
}
