package server

import (
	"context"
	"crypto/ed25519"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/starlingdeploy/starling/internal/bubble"
	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
)

// leased has w1 build d1 of the app web, and returns its client and its lease.
func leased(t *testing.T, b *bench) (*rpc.Client, uint64) {
	t.Helper()
	w := clientOf(b.server, node("us", "w1", starling.RoleWorker))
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
	b := oneRegion(t, 0)
	b.app("web", nil)
	b.submit("d1", "web", starling.Digest{})
	term := b.elect()
	w, lease := leased(t, b)
	for range 5 * 60 / 2 {
		b.clock.advance(rpc.HeartbeatEvery)
		now, v := term.now(), b.fsm.View()
		b.clock.advance(time.Millisecond)
		if err := w.Heartbeat(t.Context(), "d1", rpc.HeartbeatRequest{Lease: lease}); err != nil {
			t.Fatal(err)
		}
		if decides(term.state.Decide(v, now), raftfsm.TypeJobRequeue) {
			t.Fatalf("it lost its worker after %s", now.Sub(b.deployment("d1").PhaseAt))
		}
	}
	b.clock.advance(rpc.LeaseTTL + time.Millisecond) // now it is silent
	b.look(term)
	wantPhase(t, b.deployment("d1"), starling.PhaseQueued)
}

func TestAHooksHeartbeatDuringALookCounts(t *testing.T) {
	b, term, w := untilHook(t, withHooks)
	run := takeHook(t, w, "pre.deployment").Run
	for range 60 {
		b.clock.advance(rpc.HookHeartbeatEvery)
		now, v := term.now(), b.fsm.View()
		b.clock.advance(time.Millisecond)
		if err := w.HookHeartbeat(t.Context(), "d1", rpc.HookCall{Hook: run.Name(), Lease: run.Lease}); err != nil {
			t.Fatal(err)
		}
		if decides(term.state.Decide(v, now), raftfsm.TypeHookRequeue) {
			t.Fatalf("it lost its worker after %s", now.Sub(run.BeganAt))
		}
	}
}

// A lease that was committed while the leader looked began after the time which it has read.
func TestALeaseGrantedDuringALookIsYoung(t *testing.T) {
	b := oneRegion(t, 0)
	b.app("web", nil)
	b.submit("d1", "web", starling.Digest{})
	term := b.elect()
	b.clock.advance(time.Hour / 4)
	now := term.now()
	b.clock.advance(time.Millisecond)
	b.must(raftfsm.TypeJobLease, raftfsm.JobLease{Worker: "w1/0"}) // its first heartbeat is to come
	if decides(term.state.Decide(b.fsm.View(), now), raftfsm.TypeJobRequeue) {
		t.Error("it lost its worker at once")
	}
}

// A cell's or a region's report that comes during a look is not old.
func TestReportsDuringALookCount(t *testing.T) {
	f := newFleet(t, 4, 4)
	f.place(f.term, f.goal().Artifact)
	f.clock.advance(time.Hour / 4)
	now := f.term.now()
	f.clock.advance(time.Millisecond)
	f.say(0, starling.MachineFetching, 0, 1, 2, 3)
	f.term.state.Decide(f.fsm.View(), now)
	if c := f.term.state.Cells.Count(f.goal(), now).Counts; c.Target != 4 || c.Absent != 0 {
		t.Errorf("%+v", c)
	}

	b := oneRegion(t, 1)
	term := toStaging(t, b, func(a *starling.App) { a.Deploy.Strategy.Gate = starling.GateEach }, "eu")
	b.report(term, "web", starling.MachineStaged, "m0")
	b.abroad(term, "eu", false, starling.Counts{Target: 1})
	b.look(term)
	b.look(term)
	b.report(term, "web", starling.MachineHealthy, "m0")
	b.clock.advance(time.Minute)
	now = term.now()
	b.clock.advance(time.Millisecond)
	b.abroad(term, "eu", false, starling.Counts{Target: 1}) // it lives, and is awaited
	for _, d := range term.state.Decide(b.fsm.View(), now) {
		if a, ok := d.Payload.(raftfsm.Advance); ok && a.To == starling.PhaseSucceeded {
			t.Error("it succeeded without a region that has just reported")
		}
	}
}

// stall has a term's leader not run for d, though it reads its clock regularly otherwise.
func (b *bench) stall(t *term, d time.Duration) {
	t.state.Stalls.Watch(t.now())
	b.clock.advance(d)
}

// After a stall the heartbeats of the meantime are still in the sockets.
func TestAStalledLeaderKeepsItsWorkers(t *testing.T) {
	b := oneRegion(t, 0)
	b.app("web", nil)
	b.submit("d1", "web", starling.Digest{})
	term := b.elect()
	w, lease := leased(t, b)
	for range 4 {
		b.clock.advance(time.Second / 2)
		b.stall(term, 15*time.Second)
		b.look(term)
		wantPhase(t, b.deployment("d1"), starling.PhaseBuilding)
	}
	if err := w.Heartbeat(t.Context(), "d1", rpc.HeartbeatRequest{Lease: lease}); err != nil {
		t.Fatal(err)
	}
	// That it has stalled excuses nobody for longer.
	for range int(rpc.LeaseTTL / (time.Second / 2)) {
		b.clock.advance(time.Second / 2)
		b.look(term)
	}
	wantPhase(t, b.deployment("d1"), starling.PhaseBuilding)
	b.clock.advance(time.Second / 2)
	b.look(term)
	wantPhase(t, b.deployment("d1"), starling.PhaseQueued)
}

// While the leader stalls no machine can tell that the new release fails: a bake stands still.
func TestAStallIsNoBake(t *testing.T) {
	b := oneRegion(t, 40)
	term := toStaging(t, b, func(a *starling.App) {
		a.Deploy.Strategy.Waves = []string{"20%", "100%"}
		a.Deploy.Strategy.Bake = starling.Duration(30 * second)
	})
	var all []string
	for _, n := range machineNodes("us", 40) {
		all = append(all, n.Name)
	}
	b.report(term, "web", starling.MachineStaged, all...)
	b.look(term)
	b.look(term)
	b.report(term, "web", starling.MachineHealthy, all...)
	b.look(term)
	b.look(term)
	b.stall(term, time.Minute)
	b.look(term)
	b.look(term)
	if d := b.deployment("d1"); d.Phase != starling.PhaseRollingOut || d.Wave != 0 {
		t.Fatalf("%s, wave %d", d.Phase, d.Wave)
	}
	term.state.Stalls.Watch(time.Time{})
	if !b.run(term, 31*second, second, func() bool { return b.deployment("d1").Wave == 1 }) {
		t.Error("it never went on")
	}
}

func TestAStalledLeaderGivesUpNoCell(t *testing.T) {
	f := newFleet(t, 10, 4)
	f.place(f.term, f.goal().Artifact)
	f.say(0, starling.MachineFetching, 0, 1, 2, 3)
	f.look(f.term)
	f.stall(f.term, 2*control.SpeakWithin)
	f.look(f.term)
	f.want("after the stall", starling.Counts{Target: 4})
	if d := f.deployment("d1"); d.Phase.Terminal() {
		t.Errorf("%s: %s", d.Phase, d.Reason)
	}
}

// TestABuildKeepsItsWorker runs a leader on virtual time, with all its loops: a worker that is
// heard keeps its build for as long as that takes, also over an election, and one that falls
// silent loses it a lease later.
func TestABuildKeepsItsWorker(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := newBench(t, "us", func(c *Config) { c.Now = time.Now }, node("us", "c1", starling.RoleCache), node("us", "w1", starling.RoleWorker))
		b.clock.advance(time.Since(b.clock.Now()))
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = b.server.Run(ctx) }) // it ends with ctx
		defer running.Wait()
		defer cancel()
		synctest.Wait()
		b.app("web", nil)
		b.submit("d1", "web", starling.Digest{})
		w, lease := leased(t, b)
		for i := range 11 * 60 / 2 {
			if i == 60 {
				b.raft.lead(false)
				time.Sleep(time.Second)
				b.raft.lead(true)
			}
			time.Sleep(rpc.HeartbeatEvery)
			if err := w.Heartbeat(ctx, "d1", rpc.HeartbeatRequest{Lease: lease}); err != nil {
				t.Fatalf("after %s: %v", time.Duration(i)*rpc.HeartbeatEvery, err)
			}
		}
		wantPhase(t, b.deployment("d1"), starling.PhaseBuilding)
		heard := time.Now()
		time.Sleep(rpc.LeaseTTL - time.Second/2)
		wantPhase(t, b.deployment("d1"), starling.PhaseBuilding)
		time.Sleep(time.Second)
		d := b.deployment("d1")
		wantPhase(t, d, starling.PhaseQueued)
		if took := d.PhaseAt.Sub(heard); took > rpc.LeaseTTL+decideEvery*2 {
			t.Errorf("it lost its build after %s", took)
		}
	})
}

// A join token's life is judged by the state's clock, which may be ahead of this server's.
func TestAJoinTokenLivesByTheStatesClock(t *testing.T) {
	b := newBench(t, "us", func(c *Config) {
		c.CA = func() starling.Digest { return starling.DigestOf([]byte("ca")) }
		c.Enrolment = &Enrolment{CA: func() []byte { return []byte("ca") }, Sign: func(string, ed25519.PublicKey, time.Duration, time.Time) ([]byte, error) {
			return nil, errors.New("nobody enrols in this test")
		}}
	})
	b.must(raftfsm.TypeRegionUpsert, raftfsm.RegionUpsert{Region: raftfsm.Region{Name: "us"}})
	b.clock.advance(-2 * time.Hour)
	term := b.elect()
	k, err := b.server.CreateJoinToken(t.Context(), "ann", starling.NewJoinToken{Name: "new", TTL: starling.Duration(time.Hour)})
	if err != nil || k.ExpiresAt.Sub(term.now()) != time.Hour {
		t.Errorf("%+v, %v", k, err)
	}
}
