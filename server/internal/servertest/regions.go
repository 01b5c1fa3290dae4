package servertest

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/raft/replica"
)

// Reached advances the deployment d1 to a phase. It returns the leader's term, the lease of the build, and the leader's
// next decisions once all that d1 waits for has been reported.
func Reached(b *Bench, phase starling.Phase) (t *replica.Term, lease uint64, next []control.Decision) {
	b.T.Helper()
	b.App("web", func(a *starling.App) { a.Deploy.Strategy.Waves = []string{"50%", "100%"} })
	b.Submit("d1", "web", starling.Digest{}, "us", "eu", "ap")
	t = b.Elect()
	done := func() ([]control.Decision, bool) {
		t.SetMembers()
		return t.State.Decide(b.FSM.View(), t.Now()), b.Deployment("d1").Phase == phase
	}
	if next, ok := done(); ok {
		return t, 0, next
	}
	lease = b.Must(raftfsm.TypeJobLease, raftfsm.JobLease{Worker: "w1/0"}).Index
	if next, ok := done(); ok {
		return t, lease, next
	}
	d := b.Blobs.Built(b.Deployment("d1").SHA)
	b.Must(raftfsm.TypeJobComplete, raftfsm.JobComplete{ID: "d1", Lease: lease, Artifact: starling.Artifact{Digest: d, Bytes: 100, Chunks: 10}})
	for range 20 {
		b.Look(t)
		b.Place(t, d)
		state := starling.MachineStaged
		if g, ok := b.FSM.View().Goal("web"); ok && g.Stage.AtLeast(starling.StageActivate) {
			state = starling.MachineHealthy
		}
		b.Report(t, "web", state, "m0", "m1", "m2", "m3")
		Abroad(b, t, "eu", "ap")
		if next, ok := done(); ok && len(next) > 0 {
			return t, lease, next
		}
	}
	b.T.Fatalf("d1 is %s, not %s with something to decide", b.Deployment("d1").Phase, phase)
	return nil, 0, nil
}

// Abroad records reports of other regions on the current goal, without failures.
func Abroad(b *Bench, t *replica.Term, regions ...string) {
	if g, ok := b.FSM.View().Goal("web"); ok {
		for _, region := range regions {
			t.State.HomeReports.Record(Foreign(g, region, 3), t.Now())
		}
	}
}

// Foreign returns a region's report on a goal, without failures.
func Foreign(g *starling.Goal, region string, staged int) starling.RegionReport {
	return starling.RegionReport{
		Region: region, App: "web", Generation: g.Generation, Revision: g.Revision,
		Placing: starling.Placing{Name: region, Placed: true, ChunksDone: 10, ChunksTotal: 10},
		Counts:  starling.Counts{Target: 3, Staged: staged, Due: 3, Healthy: 3},
	}
}

// EveryCommand proposes each kind of command that can name the deployment.
func EveryCommand(t *testing.T, b *Bench, lease uint64) {
	t.Helper()
	type cmd struct {
		kind    raftfsm.Type
		payload any
	}
	cmds := []cmd{
		{raftfsm.TypeStart, raftfsm.Start{ID: "d1"}},
		{raftfsm.TypePlaced, raftfsm.Placed{ID: "d1", Placing: starling.Placing{Name: "us", Placed: true}}},
		{raftfsm.TypeApprove, raftfsm.Approve{ID: "d1"}},
		{raftfsm.TypePause, raftfsm.Pause{ID: "d1", Paused: true}},
		{raftfsm.TypeCheckpoint, raftfsm.Checkpoint{ID: "d1", Counts: starling.Counts{Healthy: 4}}},
		{raftfsm.TypeFinish, raftfsm.Finish{ID: "d1", Phase: starling.PhaseFailed, Reason: "late"}},
		{raftfsm.TypeJobRequeue, raftfsm.JobRequeue{ID: "d1", Lease: lease, Reason: "late"}},
		{raftfsm.TypeJobComplete, raftfsm.JobComplete{ID: "d1", Lease: lease, Artifact: starling.Artifact{Digest: starling.DigestOf([]byte("late")), Bytes: 1}}},
		{raftfsm.TypeJobFail, raftfsm.JobFail{ID: "d1", Lease: lease, Reason: "late"}},
		{raftfsm.TypeWave, raftfsm.Wave{ID: "d1", Wave: 1}},
		{raftfsm.TypePromote, raftfsm.Promote{ID: "d1"}},
		{raftfsm.TypePromote, raftfsm.Promote{ID: "d1", All: true}},
	}
	phases := []starling.Phase{starling.PhaseQueued, starling.PhaseBuilding, starling.PhaseReplicating, starling.PhaseStaging,
		starling.PhaseAwaitingApproval, starling.PhaseRollingOut, starling.PhaseCancelled, starling.PhaseSucceeded}
	for _, from := range phases {
		for _, to := range phases {
			cmds = append(cmds, cmd{raftfsm.TypeAdvance, raftfsm.Advance{ID: "d1", From: from, To: to}})
		}
	}
	for _, c := range cmds {
		command, err := raftfsm.NewCommand(c.kind, b.Clock.Now(), "late", c.payload)
		if err != nil {
			t.Fatal(err)
		}
		res, err := b.Raft.Propose(t.Context(), command)
		if err != nil {
			t.Fatal(err)
		}
		if res[0].Err == nil {
			t.Errorf("%s of a cancelled deployment was accepted: %+v", c.kind, c.payload)
		}
	}
	if res := b.Must(raftfsm.TypeJobLease, raftfsm.JobLease{Worker: "w9/0"}); res.Deployment != nil {
		t.Errorf("a cancelled deployment was leased: %+v", res.Deployment)
	}
}

// Abroad records what another region says of the present goal.
func (b *Bench) Abroad(t *replica.Term, region string, placed bool, c starling.Counts, stale ...uint64) {
	b.T.Helper()
	g, ok := b.FSM.View().Goal("web")
	if !ok {
		b.T.Fatal("no goal")
	}
	revision := g.Revision
	if len(stale) > 0 {
		revision -= stale[0]
	}
	t.State.HomeReports.Record(starling.RegionReport{
		Region: region, App: "web", Generation: g.Generation, Revision: revision,
		Placing: starling.Placing{Name: region, Placed: placed, ChunksDone: 3, ChunksTotal: 10}, Counts: c,
	}, t.Now())
}
