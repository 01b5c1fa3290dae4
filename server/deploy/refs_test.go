package deploy_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/internal/servertest"
	"github.com/starlingdeploy/starling/server/raftnode"
)

func TestABranchIsDeployedByName(t *testing.T) {
	b := servertest.OneRegion(t, 0)
	b.Elect()
	b.App("web", nil)
	b.App("api", nil)
	sub := starling.Submission{App: "web", Ref: "main", IdempotencyKey: "k"}

	// While a server of the version before is there, nothing can be said by name.
	b.Raft.Speaks = raftfsm.LevelRefs - 1
	if _, _, err := b.Server.Deploy.Submit(t.Context(), "ann", sub); !errors.Is(err, raftnode.ErrServerTooOld) || !strings.Contains(err.Error(), "full SHA") {
		t.Fatalf("with an old server: %v", err)
	}
	b.Raft.Speaks = 0
	d, created, err := b.Server.Deploy.Submit(t.Context(), "ann", sub)
	if err != nil || !created || d.Ref != "main" || d.SHA != "" {
		t.Fatalf("%+v, %v, %v", d, created, err)
	}

	// A worker of the version before would build nothing from a branch: it gets a commit, or nothing.
	old := servertest.ClientOf(b.Server, servertest.Node("us", "w0", starling.RoleWorker))
	if job, err := old.Lease(t.Context(), rpc.LeaseRequest{}); err != nil || job != nil {
		t.Fatalf("%+v, %v", job, err)
	}
	plain := strings.Repeat("1", 40)
	if _, _, err := b.Server.Deploy.Submit(t.Context(), "ann", starling.Submission{App: "api", SHA: plain}); err != nil {
		t.Fatal(err)
	}
	if job, err := old.Lease(t.Context(), rpc.LeaseRequest{}); err != nil || job == nil || job.SHA != plain || job.Ref != "" {
		t.Fatalf("%+v, %v", job, err)
	}

	w := servertest.ClientOf(b.Server, servertest.Node("us", "w1", starling.RoleWorker))
	job, err := w.Lease(t.Context(), rpc.LeaseRequest{Refs: true})
	if err != nil || job == nil || job.Ref != "main" || job.SHA != "" || job.BuildKey != "" {
		t.Fatalf("%+v, %v", job, err)
	}
	commit := strings.Repeat("c", 40)
	if err := servertest.Complete(t, b, w, job, commit); err != nil {
		t.Fatal(err)
	}
	if got := b.Deployment(d.ID); got.SHA != commit || got.Ref != "main" {
		t.Errorf("%+v", got)
	}
	if again, created, err := b.Server.Deploy.Submit(t.Context(), "ann", sub); err != nil || created || again.ID != d.ID {
		t.Errorf("a retry: %+v, %v, %v", again, created, err)
	}
	sub.Ref = "v1"
	if _, _, err := b.Server.Deploy.Submit(t.Context(), "ann", sub); !servertest.ReusedKeyOf(err, d.ID) {
		t.Errorf("its key with another ref: %v", err)
	}
}

func TestATagsIDBecomesItsCommit(t *testing.T) {
	tag, commit := strings.Repeat("7", 40), strings.Repeat("c", 40)
	for speaks, want := range map[int][2]string{0: {commit, tag}, raftfsm.LevelRefs - 1: {tag, ""}} {
		b := servertest.OneRegion(t, 0)
		b.Elect()
		b.App("web", nil)
		b.Raft.Speaks = speaks
		sub := starling.Submission{App: "web", SHA: tag, IdempotencyKey: "k"}
		d, _, err := b.Server.Deploy.Submit(t.Context(), "ann", sub)
		if err != nil {
			t.Fatal(err)
		}
		w := servertest.ClientOf(b.Server, servertest.Node("us", "w1", starling.RoleWorker))
		job, err := w.Lease(t.Context(), rpc.LeaseRequest{Refs: true})
		if err != nil || job == nil || job.SHA != tag {
			t.Fatalf("%+v, %v", job, err)
		}
		if err := servertest.Complete(t, b, w, job, commit); err != nil {
			t.Fatal(err)
		}
		if got := b.Deployment(d.ID); got.SHA != want[0] || got.Ref != want[1] || got.Phase != starling.PhaseReplicating {
			t.Errorf("servers that speak %d: %+v", speaks, got)
		}
		if again, created, err := b.Server.Deploy.Submit(t.Context(), "ann", sub); err != nil || created || again.ID != d.ID {
			t.Errorf("a retry: %+v, %v, %v", again, created, err)
		}
	}
}

func TestPlanOfARef(t *testing.T) {
	b := servertest.OneRegion(t, 0)
	b.Elect()
	b.App("web", nil)
	p, err := b.Server.Deploy.Plan(t.Context(), starling.PlanRequest{App: "web", Ref: "v1"})
	if err != nil || p.Ref != "v1" || p.SHA != "" || !p.Artifact.IsZero() || !p.Change {
		t.Errorf("%+v, %v", p, err)
	}
}
