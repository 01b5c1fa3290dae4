package servertest

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/raft/replica"
)

func WithHooks(a *starling.App) {
	a.Build = nil
	a.Deploy.Run = []string{"./web"}
	a.Deploy.Hooks.Deployment = &starling.OnceHooks{Pre: []string{"./migrate"}, Post: []string{"./announce"}}
	a.Deploy.Hooks.Region = &starling.OnceHooks{Pre: []string{"./warm"}}
}

// UntilHook brings a deployment to where its first hook waits, and returns a worker.
func UntilHook(t *testing.T, change func(*starling.App)) (*Bench, *replica.Term, *rpc.Client) {
	t.Helper()
	b := OneRegion(t, 2)
	term := ToStaging(t, b, change)
	b.Report(term, "web", starling.MachineStaged, "m0", "m1")
	b.Look(term)
	WantPhase(t, b.Deployment("d1"), starling.PhaseRollingOut)
	return b, term, ClientOf(b.Server, Node("us", "w1", starling.RoleWorker))
}

func TakeHook(t *testing.T, w *rpc.Client, want string) *rpc.HookJob {
	t.Helper()
	job, err := w.HookLease(t.Context(), rpc.HookLeaseRequest{WaitMS: 30_000})
	if err != nil || job == nil || job.Run.Name() != want {
		t.Fatalf("leased %+v, %v, want %s", job, err, want)
	}
	return job
}

// HookRunner runs hooks as a worker does. Each waits until the test lets it continue.
type HookRunner struct {
	Pass chan struct{}

	mu  sync.Mutex
	ran []string // in the order of their ends
}

func (h *HookRunner) Act(ctx context.Context, n starling.Node, c *rpc.Client) error {
	job, err := c.HookLease(ctx, rpc.HookLeaseRequest{WaitMS: 1000})
	if err != nil || job == nil {
		return err
	}
	call := rpc.HookCall{Hook: job.Run.Name(), Lease: job.Run.Lease}
	line := []byte(fmt.Sprintf("%s by %s/%s\n", call.Hook, n.Region, n.Name))
	h.again(ctx, func() error {
		_, err := c.HookLog(ctx, job.Deployment, rpc.HookLogRequest{HookCall: call, Data: line})
		return err
	})
	select {
	case <-h.Pass:
	case <-ctx.Done():
		return ctx.Err()
	}
	h.mu.Lock()
	h.ran = append(h.ran, call.Hook) // before the home may go on
	h.mu.Unlock()
	h.again(ctx, func() error {
		return c.HookEnd(ctx, job.Deployment, rpc.HookEndRequest{HookCall: call, Output: line})
	})
	return nil
}

// again calls f until it succeeds: a leader may have died.
func (h *HookRunner) again(ctx context.Context, f func() error) {
	for ctx.Err() == nil && f() != nil {
		_ = retry.Sleep(ctx, replica.DecideEvery)
	}
}

func (h *HookRunner) Done() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.ran)
}

// Complete ends a build successfully, with an artifact that names the given commit.
func Complete(t testing.TB, b *Bench, w *rpc.Client, job *rpc.Job, commit string) error {
	t.Helper()
	built := starling.Artifact{Digest: b.Blobs.Built("out of " + commit), SHA: commit, Bytes: 5, Files: 1, Chunks: 1}
	return w.Complete(t.Context(), job.Deployment, rpc.CompleteRequest{Lease: job.Lease, Artifact: built})
}
