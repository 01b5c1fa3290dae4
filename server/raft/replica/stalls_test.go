package replica_test

import (
	"context"
	"crypto/ed25519"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/control/cells"
	"github.com/starlingdeploy/starling/server/fleet"
	"github.com/starlingdeploy/starling/server/internal/servertest"
	"github.com/starlingdeploy/starling/server/raft/replica"
)

// leased has w1 build d1 of the app web, and returns its client and its lease.
func leased(t *testing.T, b *servertest.Bench) (*rpc.Client, uint64) {
	t.Helper()
	w := servertest.ClientOf(b.Server, servertest.Node("us", "w1", starling.RoleWorker))
	job, err := w.Lease(t.Context(), rpc.LeaseRequest{})
	if err != nil || job == nil {
		t.Fatalf("lease: %v, %v", job, err)
	}
	return w, job.Lease
}

func decides(ds []control.Decision, t raftfsm.Type) bool {
	return slices.ContainsFunc(ds, func(d control.Decision) bool { return d.Type == t })
}

// A heartbeat that comes while the leader looks is newer than the time which the leader has
// read, and counts as of now: the build began long ago, but its worker lives.
func TestAHeartbeatDuringALookCounts(t *testing.T) {
	b := servertest.OneRegion(t, 0)
	b.App("web", nil)
	b.Submit("d1", "web", starling.Digest{})
	term := b.Elect()
	w, lease := leased(t, b)
	for range 5 * 60 / 2 {
		b.Clock.Advance(rpc.HeartbeatEvery)
		now, v := term.Now(), b.FSM.View()
		b.Clock.Advance(time.Millisecond)
		if err := w.Heartbeat(t.Context(), "d1", rpc.HeartbeatRequest{Lease: lease}); err != nil {
			t.Fatal(err)
		}
		if decides(term.State.Decide(v, now), raftfsm.TypeJobRequeue) {
			t.Fatalf("it lost its worker after %s", now.Sub(b.Deployment("d1").PhaseAt))
		}
	}
	b.Clock.Advance(rpc.LeaseTTL + time.Millisecond) // now it is silent
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseQueued)
}

func TestAHooksHeartbeatDuringALookCounts(t *testing.T) {
	b, term, w := servertest.UntilHook(t, servertest.WithHooks)
	run := servertest.TakeHook(t, w, "pre.deployment").Run
	for range 60 {
		b.Clock.Advance(rpc.HookHeartbeatEvery)
		now, v := term.Now(), b.FSM.View()
		b.Clock.Advance(time.Millisecond)
		if err := w.HookHeartbeat(t.Context(), "d1", rpc.HookCall{Hook: run.Name(), Lease: run.Lease}); err != nil {
			t.Fatal(err)
		}
		if decides(term.State.Decide(v, now), raftfsm.TypeHookRequeue) {
			t.Fatalf("it lost its worker after %s", now.Sub(run.BeganAt))
		}
	}
}

// A lease that was committed while the leader looked began after the time which it has read.
func TestALeaseGrantedDuringALookIsYoung(t *testing.T) {
	b := servertest.OneRegion(t, 0)
	b.App("web", nil)
	b.Submit("d1", "web", starling.Digest{})
	term := b.Elect()
	b.Clock.Advance(time.Hour / 4)
	now := term.Now()
	b.Clock.Advance(time.Millisecond)
	b.Must(raftfsm.TypeJobLease, raftfsm.JobLease{Worker: "w1/0"}) // its first heartbeat is to come
	if decides(term.State.Decide(b.FSM.View(), now), raftfsm.TypeJobRequeue) {
		t.Error("it lost its worker at once")
	}
}

// A cell's or a region's report that comes during a look is not old.
func TestReportsDuringALookCount(t *testing.T) {
	f := servertest.NewCellFleet(t, 4, 4)
	f.Place(f.Term, f.Goal().Artifact)
	f.Clock.Advance(time.Hour / 4)
	now := f.Term.Now()
	f.Clock.Advance(time.Millisecond)
	f.Say(0, starling.MachineFetching, 0, 1, 2, 3)
	f.Term.State.Decide(f.FSM.View(), now)
	if c := f.Term.State.Cells.Count(f.Goal(), now).Counts; c.Target != 4 || c.Absent != 0 {
		t.Errorf("%+v", c)
	}

	b := servertest.OneRegion(t, 1)
	term := servertest.ToStaging(t, b, func(a *starling.App) { a.Deploy.Strategy.Gate = starling.GateEach }, "eu")
	b.Report(term, "web", starling.MachineStaged, "m0")
	b.Abroad(term, "eu", false, starling.Counts{Target: 1})
	b.Look(term)
	b.Look(term)
	b.Report(term, "web", starling.MachineHealthy, "m0")
	b.Clock.Advance(time.Minute)
	now = term.Now()
	b.Clock.Advance(time.Millisecond)
	b.Abroad(term, "eu", false, starling.Counts{Target: 1}) // it lives, and is awaited
	for _, d := range term.State.Decide(b.FSM.View(), now) {
		if a, ok := d.Payload.(raftfsm.Advance); ok && a.To == starling.PhaseSucceeded {
			t.Error("it succeeded without a region that has just reported")
		}
	}
}

// stall has a term's leader not run for d, though it reads its clock regularly otherwise.
func stall(b *servertest.Bench, t *replica.Term, d time.Duration) {
	t.State.Stalls.Watch(t.Now())
	b.Clock.Advance(d)
}

// After a stall the heartbeats of the meantime are still in the sockets.
func TestAStalledLeaderKeepsItsWorkers(t *testing.T) {
	b := servertest.OneRegion(t, 0)
	b.App("web", nil)
	b.Submit("d1", "web", starling.Digest{})
	term := b.Elect()
	w, lease := leased(t, b)
	for range 4 {
		b.Clock.Advance(time.Second / 2)
		stall(b, term, 15*time.Second)
		b.Look(term)
		servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseBuilding)
	}
	if err := w.Heartbeat(t.Context(), "d1", rpc.HeartbeatRequest{Lease: lease}); err != nil {
		t.Fatal(err)
	}
	// That it has stalled excuses nobody for longer.
	for range int(rpc.LeaseTTL / (time.Second / 2)) {
		b.Clock.Advance(time.Second / 2)
		b.Look(term)
	}
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseBuilding)
	b.Clock.Advance(time.Second / 2)
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseQueued)
}

// While the leader stalls no machine can tell that the new release fails: a bake stands still.
func TestAStallIsNoBake(t *testing.T) {
	b := servertest.OneRegion(t, 40)
	term := servertest.ToStaging(t, b, func(a *starling.App) {
		a.Deploy.Strategy.Waves = []string{"20%", "100%"}
		a.Deploy.Strategy.Bake = starling.Duration(30 * time.Second)
	})
	var all []string
	for _, n := range servertest.MachineNodes("us", 40) {
		all = append(all, n.Name)
	}
	b.Report(term, "web", starling.MachineStaged, all...)
	b.Look(term)
	b.Look(term)
	b.Report(term, "web", starling.MachineHealthy, all...)
	b.Look(term)
	b.Look(term)
	stall(b, term, time.Minute)
	b.Look(term)
	b.Look(term)
	if d := b.Deployment("d1"); d.Phase != starling.PhaseRollingOut || d.Wave != 0 {
		t.Fatalf("%s, wave %d", d.Phase, d.Wave)
	}
	term.State.Stalls.Watch(time.Time{})
	if !b.Run(term, 31*time.Second, time.Second, func() bool { return b.Deployment("d1").Wave == 1 }) {
		t.Error("it never went on")
	}
}

func TestAStalledLeaderGivesUpNoCell(t *testing.T) {
	f := servertest.NewCellFleet(t, 10, 4)
	f.Place(f.Term, f.Goal().Artifact)
	f.Say(0, starling.MachineFetching, 0, 1, 2, 3)
	f.Look(f.Term)
	stall(f.Bench, f.Term, 2*cells.SpeakWithin)
	f.Look(f.Term)
	f.Want("after the stall", starling.Counts{Target: 4})
	if d := f.Deployment("d1"); d.Phase.Terminal() {
		t.Errorf("%s: %s", d.Phase, d.Reason)
	}
}

// TestABuildKeepsItsWorker runs a leader on virtual time, with all its loops: a worker that is
// heard keeps its build for as long as that takes, also over an election, and one that falls
// silent loses it a lease later.
func TestABuildKeepsItsWorker(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := servertest.NewBench(t, "us", func(c *server.Config) { c.Now = time.Now }, servertest.Node("us", "c1", starling.RoleCache), servertest.Node("us", "w1", starling.RoleWorker))
		b.Clock.Advance(time.Since(b.Clock.Now()))
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = b.Server.Run(ctx) }) // it ends with ctx
		defer running.Wait()
		defer cancel()
		synctest.Wait()
		b.App("web", nil)
		b.Submit("d1", "web", starling.Digest{})
		w, lease := leased(t, b)
		for i := range 11 * 60 / 2 {
			if i == 60 {
				b.Raft.Lead(false)
				time.Sleep(time.Second)
				b.Raft.Lead(true)
			}
			time.Sleep(rpc.HeartbeatEvery)
			if err := w.Heartbeat(ctx, "d1", rpc.HeartbeatRequest{Lease: lease}); err != nil {
				t.Fatalf("after %s: %v", time.Duration(i)*rpc.HeartbeatEvery, err)
			}
		}
		servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseBuilding)
		heard := time.Now()
		time.Sleep(rpc.LeaseTTL - time.Second/2)
		servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseBuilding)
		time.Sleep(time.Second)
		d := b.Deployment("d1")
		servertest.WantPhase(t, d, starling.PhaseQueued)
		if took := d.PhaseAt.Sub(heard); took > rpc.LeaseTTL+replica.DecideEvery*2 {
			t.Errorf("it lost its build after %s", took)
		}
	})
}

// A deployment fails within two seconds of its deadline, or of the next election if there is no leader then.
func TestDeadlineIsEnforcedPromptly(t *testing.T) {
	for _, leaderless := range []bool{false, true} {
		bubble.Test(t, func(t *testing.T) {
			b := servertest.NewBench(t, "us", func(c *server.Config) { c.Now = time.Now })
			b.Clock.Advance(time.Since(b.Clock.Now()))
			ctx, cancel := context.WithCancel(t.Context())
			var running sync.WaitGroup
			running.Go(func() {
				if err := b.Server.Run(ctx); err != nil && ctx.Err() == nil {
					t.Error(err)
				}
			})
			defer running.Wait()
			defer cancel()
			synctest.Wait()
			b.App("web", func(a *starling.App) { a.Deploy.Deadline = starling.Duration(6 * time.Second) })
			b.Submit("d1", "web", starling.Digest{})
			time.Sleep(5 * time.Second)
			servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseQueued)
			if leaderless {
				b.Raft.Lead(false)
				time.Sleep(2 * time.Second)
				b.Raft.Lead(true)
			} else {
				time.Sleep(time.Second)
			}
			time.Sleep(2 * time.Second)
			servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseFailed)
		})
	}
}

// A join token's life is judged by the state's clock, which may be ahead of this server's.
func TestAJoinTokenLivesByTheStatesClock(t *testing.T) {
	b := servertest.NewBench(t, "us", func(c *server.Config) {
		c.CA = func() starling.Digest { return starling.DigestOf([]byte("ca")) }
		c.Enrolment = &fleet.Enrolment{CA: func() []byte { return []byte("ca") }, Sign: func(string, ed25519.PublicKey, time.Duration, time.Time) ([]byte, error) {
			return nil, errors.New("nobody enrols in this test")
		}}
	})
	b.Must(raftfsm.TypeRegionUpsert, raftfsm.RegionUpsert{Region: raftfsm.Region{Name: "us"}})
	b.Clock.Advance(-2 * time.Hour)
	term := b.Elect()
	k, err := b.Server.Fleet.CreateJoinToken(t.Context(), "ann", starling.NewJoinToken{Name: "new", TTL: starling.Duration(time.Hour)})
	if err != nil || k.ExpiresAt.Sub(term.Now()) != time.Hour {
		t.Errorf("%+v, %v", k, err)
	}
}
