package replica_test

import (
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/internal/servertest"
	"github.com/starlingdeploy/starling/server/raft/replica"
)

func TestDeploymentOfAnArtifact(t *testing.T) {
	b := servertest.OneRegion(t, 3)
	b.App("web", nil)
	art := b.Artifact("v1")
	b.Submit("d1", "web", art)
	term := b.Elect()

	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseReplicating)
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseReplicating) // nothing is placed yet

	b.Place(term, art)
	b.Look(term) // placed in the region
	b.Look(term) // placed at the home
	b.Look(term) // the gate opens
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseStaging)

	b.Report(term, "web", starling.MachineStaged, "m0", "m1")
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseStaging)
	b.Report(term, "web", starling.MachineStaged, "m2")
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseRollingOut)
	if n := b.Deployment("d1").Machines; n.Staged != 3 || n.Target != 3 {
		t.Errorf("checkpoint at the phase change: %+v", n)
	}

	b.Report(term, "web", starling.MachineHealthy, "m0", "m1")
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseRollingOut)
	b.Report(term, "web", starling.MachineHealthy, "m2")
	b.Look(term)
	d := b.Deployment("d1")
	servertest.WantPhase(t, d, starling.PhaseSucceeded)
	if d.Machines.Healthy != 3 {
		t.Errorf("machines at the end: %+v", d.Machines)
	}
}

func TestWavesBakeAndRise(t *testing.T) {
	b := servertest.OneRegion(t, 40)
	term := servertest.ToStaging(t, b, func(a *starling.App) {
		a.Deploy.Strategy.Waves = []string{"20%", "60%", "100%"}
		a.Deploy.Strategy.Bake = starling.Duration(30 * time.Second)
	})
	all := servertest.Names(servertest.MachineNodes("us", 40))
	b.Report(term, "web", starling.MachineStaged, all...)
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseRollingOut)
	before := starling.Cutoff(0)
	for wave, cutoff := range []starling.Cutoff{200_000, 600_000, starling.CutoffAll} {
		d := b.Deployment("d1")
		g, _ := b.FSM.View().Goal("web")
		if d.Wave != wave || g.Cutoff != cutoff {
			t.Fatalf("wave %d, cutoff %d; want %d, %d", d.Wave, g.Cutoff, wave, cutoff)
		}
		var due []string
		for _, m := range all {
			if cutoff.Selects(m, "d1") && !before.Selects(m, "d1") {
				due = append(due, m)
			}
		}
		before = cutoff
		b.Report(term, "web", starling.MachineHealthy, due[1:]...)
		b.Run(term, 60*time.Second, time.Second, func() bool { return false })
		if d := b.Deployment("d1"); d.Wave != wave {
			t.Fatalf("wave %d went on without %s", wave, due[0])
		}
		b.Report(term, "web", starling.MachineHealthy, due[0])
		if wave == 2 {
			break
		}
		b.Run(term, 29*time.Second, time.Second, func() bool { return false })
		if d := b.Deployment("d1"); d.Wave != wave {
			t.Fatalf("wave %d did not bake", wave)
		}
		if !b.Run(term, 2*time.Second, time.Second, func() bool { return b.Deployment("d1").Wave == wave+1 }) {
			t.Fatalf("wave %d did not end", wave)
		}
	}
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseSucceeded)
}

func TestFailuresBeyondAllowanceFailAndRevert(t *testing.T) {
	b := servertest.OneRegion(t, 4)
	term := servertest.ToStaging(t, b, nil)
	all := []string{"m0", "m1", "m2", "m3"}
	b.Report(term, "web", starling.MachineStaged, all...)
	b.Look(term)
	b.Report(term, "web", starling.MachineHealthy, all...)
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseSucceeded)
	v1, _ := b.FSM.View().Goal("web")

	v2 := b.Artifact("v2")
	b.Submit("d2", "web", v2)
	b.Look(term)
	b.Place(term, v2)
	b.Run(term, time.Second, 100*time.Millisecond, func() bool { return b.Deployment("d2").Phase == starling.PhaseStaging })
	b.Report(term, "web", starling.MachineStaged, all...)
	b.Look(term)
	b.Report(term, "web", starling.MachineFailed, "m2")
	b.Look(term)
	d := b.Deployment("d2")
	servertest.WantPhase(t, d, starling.PhaseFailed)
	for _, want := range []string{"1 of 4 machines failed in phase rolling_out", "0% allowed", "us/m2: because of m2"} {
		if !strings.Contains(d.Reason, want) {
			t.Errorf("reason %q lacks %q", d.Reason, want)
		}
	}
	g, _ := b.FSM.View().Goal("web")
	if g.Artifact != v1.Artifact || g.Generation.Compare(d.Generation) <= 0 {
		t.Errorf("the goal after the failure: %+v", g)
	}
}

func TestFailuresWithinAllowanceDoNotStop(t *testing.T) {
	b := servertest.OneRegion(t, 4)
	term := servertest.ToStaging(t, b, func(a *starling.App) { a.Deploy.Strategy.MaxFailed = "25%" })
	b.Report(term, "web", starling.MachineStaged, "m0", "m1", "m2")
	b.Report(term, "web", starling.MachineFailed, "m3") // while staging
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseRollingOut)
	b.Report(term, "web", starling.MachineHealthy, "m0", "m1", "m2")
	b.Look(term)
	d := b.Deployment("d1")
	servertest.WantPhase(t, d, starling.PhaseSucceeded)
	if d.Machines.Failed != 1 || len(d.Machines.Samples) != 1 {
		t.Errorf("counts: %+v", d.Machines)
	}
}

// A machine that failed while staging, and whose turn has not come, must not stand in
// for one of the wave that is still activating.
func TestFailureOutsideTheWaveDoesNotCompleteIt(t *testing.T) {
	b := servertest.OneRegion(t, 20)
	term := servertest.ToStaging(t, b, func(a *starling.App) {
		a.Deploy.Strategy.MaxFailed = "50%"
		a.Deploy.Strategy.Waves = []string{"30%", "100%"}
	})
	var due, later []string
	for _, m := range servertest.Names(servertest.MachineNodes("us", 20)) {
		if starling.Cutoff(300_000).Selects(m, "d1") {
			due = append(due, m)
		} else {
			later = append(later, m)
		}
	}
	b.Report(term, "web", starling.MachineFailed, later[0])
	b.Report(term, "web", starling.MachineStaged, append(later[1:], due...)...)
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseRollingOut)
	b.Report(term, "web", starling.MachineHealthy, due[1:]...)
	b.Look(term)
	b.Look(term)
	if w := b.Deployment("d1").Wave; w != 0 {
		t.Fatalf("wave %d began while %s was activating", w, due[0])
	}
	b.Report(term, "web", starling.MachineHealthy, due[0])
	b.Look(term)
	if w := b.Deployment("d1").Wave; w != 1 {
		t.Fatalf("wave %d, want 1", w)
	}
}

func TestDeadMachineDoesNotBlock(t *testing.T) {
	b := servertest.OneRegion(t, 3)
	term := servertest.ToStaging(t, b, nil)
	b.Report(term, "web", starling.MachineStaged, "m0", "m1")
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseStaging)
	b.Members.Alive("m2", false)
	never := func() bool { return false }
	b.Run(term, rpc.SuspectGrace, time.Second, never)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseRollingOut)
	b.Members.Alive("m1", false)
	b.Report(term, "web", starling.MachineHealthy, "m0")
	b.Run(term, rpc.SuspectGrace, time.Second, never)
	d := b.Deployment("d1")
	servertest.WantPhase(t, d, starling.PhaseSucceeded)
	if d.Machines.Absent+d.Machines.Broken != 2 || d.Machines.Target != 1 {
		t.Errorf("counts: %+v", d.Machines)
	}
}

func TestPauseStopsPhasesButNotTheDeadline(t *testing.T) {
	b := servertest.OneRegion(t, 1)
	term := servertest.ToStaging(t, b, nil)
	b.Must(raftfsm.TypePause, raftfsm.Pause{ID: "d1", Paused: true})
	b.Report(term, "web", starling.MachineStaged, "m0")
	b.Run(term, 10*time.Second, time.Second, func() bool { return false })
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseStaging)
	b.Must(raftfsm.TypePause, raftfsm.Pause{ID: "d1"})
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseRollingOut)
	b.Must(raftfsm.TypePause, raftfsm.Pause{ID: "d1", Paused: true})
	b.Report(term, "web", starling.MachineFailed, "m0")
	b.Run(term, 10*time.Second, time.Second, func() bool { return false })
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseRollingOut)
	b.Clock.Advance(30 * time.Minute)
	b.Look(term)
	d := b.Deployment("d1")
	servertest.WantPhase(t, d, starling.PhaseFailed)
	if !strings.Contains(d.Reason, "paused") {
		t.Errorf("reason %q does not say that it was paused", d.Reason)
	}
}

func TestApproval(t *testing.T) {
	b := servertest.OneRegion(t, 1)
	term := servertest.ToStaging(t, b, func(a *starling.App) { a.Deploy.Strategy.Approval = true })
	b.Report(term, "web", starling.MachineStaged, "m0")
	b.Look(term)
	b.Run(term, 60*time.Second, time.Second, func() bool { return false })
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseAwaitingApproval)
	if _, err := b.Server.Deploy.Act(t.Context(), "ann", "d1", starling.ActionApprove, starling.ActionOptions{}); err != nil {
		t.Fatal(err)
	}
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseRollingOut)
}

func TestDeadlineReasons(t *testing.T) {
	tests := []struct {
		name   string
		reach  func(t *testing.T, b *servertest.Bench) *replica.Term
		reason string
	}{
		{"queued without workers", func(t *testing.T, b *servertest.Bench) *replica.Term {
			b.Members.Alive("w1", false)
			b.App("web", nil)
			b.Submit("d1", "web", starling.Digest{})
			return b.Elect()
		}, "deadline of 30m passed in phase queued: no worker was available to build it"},
		{"queued behind another", func(t *testing.T, b *servertest.Bench) *replica.Term {
			b.App("web", func(a *starling.App) { a.Deploy.Deadline = starling.Duration(2 * time.Hour) })
			art := b.Artifact("v1")
			b.Submit("d0", "web", art)
			b.App("web", nil)
			b.Submit("d1", "web", art)
			return b.Elect()
		}, "deadline of 30m passed in phase queued: deployment d0 of the same app was replicating"},
		{"replicating", func(t *testing.T, b *servertest.Bench) *replica.Term {
			b.App("web", nil)
			art := b.Artifact("v1")
			b.Submit("d1", "web", art, "eu")
			term := b.Elect()
			b.Look(term)
			if err := term.State.Caches.Record(rpc.CacheReport{Name: "c1", Holds: []rpc.CacheHold{{
				Artifact: art, ChunksDone: 4, ChunksTotal: 10, Caches: []string{"c1"},
			}}}, term.Now()); err != nil {
				t.Fatal(err)
			}
			return term
		}, "deadline of 30m passed in phase replicating: 4 of 10 chunks placed in us"},
		{"staging", func(t *testing.T, b *servertest.Bench) *replica.Term {
			term := servertest.ToStaging(t, b, nil)
			b.Report(term, "web", starling.MachineStaged, "m0")
			b.Report(term, "web", starling.MachineFetching, "m1")
			return term
		}, "deadline of 30m passed in phase staging: too many machines are broken: 2 of 3, and at most 1 may be left behind: m1, m2 (the disk or network has stalled); 1 of 3 machines staged in us"},
		{"rolling out", func(t *testing.T, b *servertest.Bench) *replica.Term {
			term := servertest.ToStaging(t, b, nil)
			b.Report(term, "web", starling.MachineStaged, "m0", "m1", "m2")
			b.Look(term)
			b.Report(term, "web", starling.MachineHealthy, "m0", "m1")
			return term
		}, "deadline of 30m passed in phase rolling_out: 2 of 3 machines of wave 1 healthy in us"},
		{"approval", func(t *testing.T, b *servertest.Bench) *replica.Term {
			term := servertest.ToStaging(t, b, func(a *starling.App) { a.Deploy.Strategy.Approval = true })
			b.Report(term, "web", starling.MachineStaged, "m0", "m1", "m2")
			return term
		}, "deadline of 30m passed in phase awaiting_approval: nobody approved it"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			b := servertest.OneRegion(t, 3)
			term := tt.reach(t, b)
			b.Look(term)
			d := b.Deployment("d1")
			b.Clock.Advance(d.Deadline.Sub(b.Clock.Now()) - time.Millisecond)
			b.Look(term)
			if d := b.Deployment("d1"); d.Phase.Terminal() {
				t.Fatalf("ended %s before its deadline: %s", d.Phase, d.Reason)
			}
			b.Clock.Advance(time.Millisecond)
			b.Look(term)
			d = b.Deployment("d1")
			servertest.WantPhase(t, d, starling.PhaseFailed)
			if d.Reason != tt.reason {
				t.Errorf("reason:\n got %q\nwant %q", d.Reason, tt.reason)
			}
		})
	}
}

func TestSilentWorkerLosesItsJob(t *testing.T) {
	b := servertest.OneRegion(t, 0)
	b.App("web", nil)
	b.Submit("d1", "web", starling.Digest{})
	term := b.Elect()
	w1 := servertest.ClientOf(b.Server, servertest.Node("us", "w1", starling.RoleWorker))
	job, err := w1.Lease(t.Context(), rpc.LeaseRequest{})
	if err != nil || job == nil {
		t.Fatalf("lease: %v, %v", job, err)
	}
	for range 30 {
		b.Clock.Advance(rpc.HeartbeatEvery)
		if err := w1.Heartbeat(t.Context(), "d1", rpc.HeartbeatRequest{Lease: job.Lease}); err != nil {
			t.Fatal(err)
		}
		b.Look(term)
	}
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseBuilding)

	// A new leader has heard nobody: it grants a whole lease first.
	b.Clock.Advance(rpc.LeaseTTL)
	term = b.Elect()
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseBuilding)
	b.Clock.Advance(rpc.LeaseTTL)
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseBuilding)
	b.Clock.Advance(time.Millisecond)
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseQueued)

	for attempt := 2; attempt <= starling.MaxBuildAttempts; attempt++ {
		if job, err = w1.Lease(t.Context(), rpc.LeaseRequest{}); err != nil || job == nil || job.Attempt != attempt {
			t.Fatalf("lease: %+v, %v", job, err)
		}
		b.Clock.Advance(rpc.LeaseTTL + time.Millisecond)
		b.Look(term)
	}
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseFailed)
}

func TestRefusedDecisionsAreNotRepeatedAtOnce(t *testing.T) {
	b := servertest.OneRegion(t, 0)
	term := b.Elect()
	bad := []control.Decision{{Type: raftfsm.TypeStart, Payload: raftfsm.Start{ID: "nothing"}}}
	for range 10 {
		if err := term.ProposeAll(t.Context(), bad); err != nil {
			t.Fatal(err)
		}
	}
	if n := b.Raft.Written(raftfsm.TypeStart); n != 1 {
		t.Fatalf("proposed %d times, want 1", n)
	}
	b.Clock.Advance(control.RefusedRetryAfter)
	if err := term.ProposeAll(t.Context(), bad); err != nil {
		t.Fatal(err)
	}
	if n := b.Raft.Written(raftfsm.TypeStart); n != 2 {
		t.Fatalf("proposed %d times, want 2", n)
	}
}

// A deployment of the longest kind, with machines that trickle in, stays within about
// fifty Raft writes.
func TestRaftWritesPerDeployment(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	b := servertest.OneRegion(t, 400)
	term := servertest.ToStaging(t, b, func(a *starling.App) { a.Deploy.Strategy.Waves = []string{"1%", "10%", "50%", "100%"} })
	all := servertest.Names(servertest.MachineNodes("us", 400))
	i := 0
	b.Run(term, 15*time.Minute, 2*time.Second, func() bool {
		if i < len(all) {
			b.Report(term, "web", starling.MachineStaged, all[i])
			i++
		}
		return b.Deployment("d1").Phase == starling.PhaseRollingOut
	})
	i = 0
	ended := b.Run(term, 14*time.Minute+50*time.Second, 2*time.Second, func() bool {
		if i < len(all) {
			b.Report(term, "web", starling.MachineHealthy, all[i])
			i++
		}
		return b.Deployment("d1").Phase.Terminal()
	})
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseSucceeded)
	b.Raft.Mu.Lock()
	defer b.Raft.Mu.Unlock()
	if own := int(b.Raft.Index) - b.Raft.Writes[raftfsm.TypeMachineRegister]; !ended || own > 50 {
		t.Errorf("%d writes: %v", b.Raft.Index, b.Raft.Writes)
	}
	t.Logf("%d writes: %v", b.Raft.Index, b.Raft.Writes)
}
