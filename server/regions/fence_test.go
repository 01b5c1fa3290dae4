package regions_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/internal/servertest"
	"github.com/starlingdeploy/starling/server/raft/replica"
)

// Once cancel has returned, nothing that anybody still does in the deployment's name moves
// it or its goal: not its worker, caches, machines, other regions, a deposed leader's
// decisions that are on their way, nor the leader's own with all that it has heard.
func TestCancelFencesEverybody(t *testing.T) {
	for _, phase := range []starling.Phase{
		starling.PhaseQueued, starling.PhaseBuilding, starling.PhaseReplicating, starling.PhaseStaging, starling.PhaseRollingOut,
	} {
		t.Run(string(phase), func(t *testing.T) {
			b := servertest.OneRegion(t, 4)
			deposed, lease, late := servertest.Reached(b, phase)
			had, _ := b.FSM.View().Goal("web")
			d, err := b.Server.Deploy.Act(t.Context(), "ann", "d1", starling.ActionCancel, starling.ActionOptions{})
			if err != nil || d.Phase != starling.PhaseCancelled || d.Fence == nil || d.Fence.Index == 0 {
				t.Fatalf("%+v, %v", d, err)
			}
			if d.Fence.Lease != lease || !d.Generation.IsZero() && (d.Fence.Generation != d.Generation || d.Fence.Goal.Compare(d.Generation) <= 0) {
				t.Errorf("the proof %+v, the lease was %d, the generation %s", d.Fence, lease, d.Generation)
			}
			state := func() string {
				rec, _ := b.FSM.View().Deployment("d1")
				goal, _ := b.FSM.View().Goal("web")
				out, err := json.Marshal([]any{rec, goal})
				if err != nil {
					t.Fatal(err)
				}
				return string(out)
			}
			before := state()
			still := func(who string) {
				t.Helper()
				if now := state(); now != before {
					t.Fatalf("after %s:\n%s\nbefore:\n%s", who, now, before)
				}
			}
			staleWorker(t, b, lease)
			still("the worker")
			if err := deposed.ProposeAll(context.Background(), late); err != nil {
				t.Fatal(err)
			}
			still(fmt.Sprintf("%d decisions of a deposed leader", len(late)))
			servertest.EveryCommand(t, b, lease)
			still("every command there is")

			// The successor hears the caches, machines and regions that have not heard.
			b.Depose()
			next := b.Elect()
			next.SetMembers()
			if had != nil {
				b.Place(next, had.Artifact)
				next.State.HomeReports.Record(servertest.Foreign(had, "eu", 3), next.Now())
				for _, m := range []string{"m0", "m1", "m2", "m3"} {
					b.Say(next, starling.MachineReport{Node: m, App: "web", Generation: had.Generation, State: starling.MachineHealthy})
				}
			}
			for range 5 {
				b.Look(next)
				b.Clock.Advance(time.Second)
			}
			still("stale reports to the successor")
			if again, err := b.Server.Deploy.Act(t.Context(), "bob", "d1", starling.ActionCancel, starling.ActionOptions{}); err != nil || *again.Fence != *d.Fence {
				t.Errorf("cancelled again: %+v, %v", again, err)
			}
		})
	}
}

// staleWorker makes every call that a worker with a void lease can make.
func staleWorker(t *testing.T, b *servertest.Bench, lease uint64) {
	t.Helper()
	w := servertest.ClientOf(b.Server, servertest.USWorker)
	built := b.Blobs.Built("other")
	for what, err := range map[string]error{
		"heartbeat": w.Heartbeat(t.Context(), "d1", rpc.HeartbeatRequest{Lease: lease, Draft: rpc.Draft{Head: built, Pages: 3}, UploadMS: 5}),
		"log": func() error {
			_, err := w.JobLog(t.Context(), "d1", rpc.LogRequest{Lease: lease, Data: []byte("x")})
			return err
		}(),
		"fail":     w.Fail(t.Context(), "d1", rpc.FailRequest{Lease: lease, Reason: "late"}),
		"complete": w.Complete(t.Context(), "d1", rpc.CompleteRequest{Lease: lease, Artifact: starling.Artifact{Digest: built, Bytes: 1, Chunks: 1}}),
	} {
		if !errors.Is(err, starling.ErrFenced) {
			t.Errorf("%s with a void lease: %v", what, err)
		}
	}
	if term := b.Server.Replica.LeaderTerm(); term != nil {
		if drafts, _ := term.State.Drafts.All(); len(drafts) > 0 {
			t.Errorf("a draft of a cancelled build is passed on: %+v", drafts)
		}
	}
}

// What regions report may be nonsense: sums that overflow must not keep a deployment from
// its end, nor from being cancelled.
func TestNonsenseInReportsDelaysNoEnd(t *testing.T) {
	most := starling.Bytes{Peer: 1<<63 - 1, PeerRack: 1<<63 - 1}
	for name, end := range map[string]func(*servertest.Bench, *replica.Term){
		"deadline": func(b *servertest.Bench, t *replica.Term) {
			b.Clock.Advance(31 * time.Minute)
			b.Look(t)
			b.Clock.Advance(5 * time.Second)
			b.Look(t)
		},
		"cancel": func(b *servertest.Bench, _ *replica.Term) {
			if _, err := b.Server.Deploy.Act(context.Background(), "ann", "d1", starling.ActionCancel, starling.ActionOptions{}); err != nil {
				b.T.Errorf("cancel: %v", err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := servertest.OneRegion(t, 4)
			term, _, _ := servertest.Reached(b, starling.PhaseStaging)
			g, _ := b.FSM.View().Goal("web")
			for _, region := range []string{"eu", "ap"} { // together more than an int64 holds
				r := servertest.Foreign(g, region, 0)
				r.Bytes = most
				term.State.HomeReports.Record(r, term.Now())
			}
			end(b, term)
			if d := b.Deployment("d1"); !d.Phase.Terminal() {
				t.Errorf("it is %s still", d.Phase)
			}
		})
	}
}
