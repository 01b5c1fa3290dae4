package replica_test

import (
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/control/bounds"
	"github.com/starlingdeploy/starling/server/control/placement"
	"github.com/starlingdeploy/starling/server/internal/servertest"
	"github.com/starlingdeploy/starling/server/raft/replica"
)

func TestGates(t *testing.T) {
	tests := []struct {
		gate   starling.Gate
		placed int // regions beside this one, of four
		opens  bool
	}{
		{starling.GateAllRegions, 3, false},
		{starling.GateAllRegions, 4, true},
		{starling.GateQuorum, 1, false},
		{starling.GateQuorum, 2, true},
		{starling.GateEach, 0, true},
	}
	for _, tt := range tests {
		b := servertest.OneRegion(t, 0)
		b.App("web", func(a *starling.App) { a.Deploy.Strategy.Gate = tt.gate })
		art := b.Artifact("v1")
		others := []string{"a", "b", "c", "d"}
		b.Submit("d1", "web", art, others...)
		term := b.Elect()
		b.Look(term)
		b.Place(term, art)
		for i, r := range others {
			b.Abroad(term, r, i < tt.placed, starling.Counts{Target: 1})
		}
		for range 4 {
			b.Look(term)
		}
		if got := b.Deployment("d1").Phase != starling.PhaseReplicating; got != tt.opens {
			t.Errorf("gate %s with %d of 5 regions: open %t, want %t", tt.gate, tt.placed+1, got, tt.opens)
		}
	}
}

func TestHomeWaitsForFreshReportsOfAllRegions(t *testing.T) {
	b := servertest.OneRegion(t, 1)
	term := servertest.ToStaging(t, b, func(a *starling.App) { a.Deploy.Strategy.Waves = []string{"50%", "100%"} }, "eu")
	b.Abroad(term, "eu", true, starling.Counts{Target: 2})
	b.Look(term)
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseStaging)
	b.Report(term, "web", starling.MachineStaged, "m0")
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseStaging)
	b.Abroad(term, "eu", true, starling.Counts{Target: 2, Staged: 2}, 1) // about the revision before
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseStaging)
	b.Abroad(term, "eu", true, starling.Counts{Target: 2, Staged: 2})
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseRollingOut)

	b.Report(term, "web", starling.MachineHealthy, "m0")
	b.Look(term)
	if w := b.Deployment("d1").Wave; w != 0 {
		t.Fatalf("wave %d began before eu spoke of wave 0", w)
	}
	b.Abroad(term, "eu", true, starling.Counts{Target: 2, Staged: 2, Due: 1, Healthy: 1})
	b.Look(term)
	if w := b.Deployment("d1").Wave; w != 1 {
		t.Fatalf("wave %d, want 1", w)
	}
	b.Look(term)
	b.Abroad(term, "eu", true, starling.Counts{Target: 2, Staged: 2, Due: 2, Healthy: 2})
	b.Look(term)
	d := b.Deployment("d1")
	servertest.WantPhase(t, d, starling.PhaseSucceeded)
	if d.Machines.Target != 3 || d.Machines.Healthy != 3 {
		t.Errorf("merged counts: %+v", d.Machines)
	}
}

func TestEachSucceedsWithoutAnUnreachableRegionOnly(t *testing.T) {
	b := servertest.OneRegion(t, 1)
	term := servertest.ToStaging(t, b, func(a *starling.App) { a.Deploy.Strategy.Gate = starling.GateEach }, "eu")
	b.Report(term, "web", starling.MachineStaged, "m0")
	b.Abroad(term, "eu", false, starling.Counts{Target: 1})
	b.Look(term)
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseRollingOut)
	b.Report(term, "web", starling.MachineHealthy, "m0")
	for range 20 { // eu answers and is still placing
		b.Abroad(term, "eu", false, starling.Counts{Target: 1})
		b.Look(term)
		b.Clock.Advance(time.Second)
	}
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseRollingOut)
	b.Clock.Advance(bounds.RegionSeenWithin) // eu has fallen silent
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseSucceeded)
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

func TestClockJumpsDoNotEndDeployments(t *testing.T) {
	// steady ignores jumps of a wall clock that comes with a monotonic reading.
	base := time.Now()
	readings := []time.Time{base, base.Add(time.Second)}
	now := replica.Steady(func() time.Time { r := readings[0]; readings = readings[1:]; return r }, time.Time{})
	if got := now(); got.Sub(base) != time.Second {
		t.Errorf("steady advanced by %s", got.Sub(base))
	}
	back := servertest.NewFakeClock()
	now = replica.Steady(back.Now, time.Time{})
	before := now()
	back.Advance(-time.Hour) // without a monotonic reading it can only follow
	if now().After(before) {
		t.Error("steady ran ahead")
	}
}

// A term does not begin before what the state was stamped with: a leader whose clock is
// behind would end deployments late. What it is ahead it gives up by going slower.
func TestTermsClockIsNotBehindTheStates(t *testing.T) {
	wall := servertest.NewFakeClock()
	state := wall.Now().Add(time.Hour)
	now := replica.Steady(wall.Now, state)
	last := now()
	if !last.Equal(state) {
		t.Errorf("the term begins at %s, want %s", last, state)
	}
	for range 300 {
		wall.Advance(time.Hour)
		at := now()
		if passed := at.Sub(last); passed > time.Hour || passed < time.Hour-time.Hour/replica.ClockGivesUp {
			t.Fatalf("an hour took %s", passed)
		}
		last = at
	}
	if !last.Equal(wall.Now()) {
		t.Errorf("after %d hours it is still ahead by %s", 300, last.Sub(wall.Now()))
	}
	if now := replica.Steady(wall.Now, state.Add(-48*time.Hour)); !now().Equal(wall.Now()) {
		t.Errorf("with an older state it begins at %s", now())
	}
}

// A wall clock that was put back does not keep a region silent.
func TestSettlingEndsWhateverTheWallClock(t *testing.T) {
	b := servertest.NewBench(t, "us", func(c *server.Config) { c.Settle = 3 * time.Second }, servertest.Node("us", "c1", starling.RoleCache))
	b.Clock.Advance(-time.Hour)
	if left := b.Server.Replica.Unsettled(); left != 3*time.Second {
		t.Errorf("an hour back, %s are left of 3s", left)
	}
	b.Clock.Advance(time.Hour + 2*time.Second)
	if left := b.Server.Replica.Unsettled(); left != time.Second {
		t.Errorf("after 2s, %s are left of 3s", left)
	}
	b.Server.Replica.Now = time.Now // of the real clock: time.Time's monotonic reading must be kept
	b.Server.Replica.MarkStarted()
	if left := b.Server.Replica.Unsettled(); left > 3*time.Second || left == 0 {
		t.Errorf("%s are left of 3s", left)
	}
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

func TestPlacedFollowsTheCaches(t *testing.T) {
	nodes := []starling.Node{servertest.Node("us", "c1", starling.RoleCache), servertest.Node("us", "c2", starling.RoleCache)}
	b := servertest.NewBench(t, "us", nil, nodes...)
	b.App("web", nil)
	art := b.Artifact("v1")
	b.Submit("d1", "web", art, "eu")
	term := b.Elect()
	b.Look(term)
	hold := func(cache string, complete bool, done int, caches ...string) {
		t.Helper()
		err := term.State.Caches.Record(rpc.CacheReport{Name: cache, Holds: []rpc.CacheHold{{
			Artifact: art, Complete: complete, ChunksDone: done, ChunksTotal: 10, Caches: caches,
		}}}, term.Now())
		if err != nil {
			t.Fatal(err)
		}
		b.Look(term)
	}
	placed := func(want bool) {
		t.Helper()
		if got := b.FSM.View().Placed(art); got != want {
			t.Fatalf("placed %t, want %t", got, want)
		}
	}
	hold("c1", true, 10, "c1", "c2")
	placed(false) // c2 has not spoken
	hold("c2", true, 10, "c2")
	placed(false) // c2 computed its share alone
	hold("c2", true, 10, "c1", "c2")
	placed(true)
	b.Members.Set(append(nodes, servertest.Node("us", "c3", starling.RoleCache), servertest.Node("us", "s1", starling.RoleServer))...)
	b.Look(term)
	placed(true) // a cache more loses nothing
	for _, c := range []string{"c1", "c2", "c3"} {
		placed(true)
		hold(c, false, 0, "c1", "c2", "c3")
	}
	placed(false) // all disks are empty
	for _, c := range []string{"c1", "c2", "c3"} {
		hold(c, true, 10, "c1", "c2", "c3")
	}
	placed(true)

	// Once nobody wants it any more it may be evicted, and must not be promised.
	b.Must(raftfsm.TypeFinish, raftfsm.Finish{ID: "d1", Phase: starling.PhaseCancelled})
	b.Look(term)
	b.Look(term)
	placed(false)
}

func TestWants(t *testing.T) {
	b := servertest.OneRegion(t, 0)
	b.App("web", nil)
	term := b.Elect()
	first := b.Server.Caches.AwaitWants(t.Context(), term, 0, 0)
	b.Look(term)
	second := b.Server.Caches.AwaitWants(t.Context(), term, first.Index, 0)
	if second.Index == first.Index || second.Replicas != 1 || len(second.Wants) != 0 {
		t.Fatalf("the first list: %+v", second)
	}
	art := b.Artifact("v1")
	b.Submit("d1", "web", art)
	b.Look(term)
	w := b.Server.Caches.AwaitWants(t.Context(), term, second.Index, 0)
	if len(w.Wants) != 1 || w.Wants[0].Artifact != art || w.Wants[0].Priority < placement.WantUnderWay || len(w.Wants[0].Sources) != 0 {
		t.Fatalf("wants: %+v", w)
	}
	if base := w.Wants[0].Base; !base.IsZero() {
		t.Errorf("the first release follows %s", base.Short())
	}
	next := b.Artifact("v2")
	b.Submit("d2", "web", next)
	b.Look(term)
	w = b.Server.Caches.AwaitWants(t.Context(), term, w.Index, 0)
	if i := slices.IndexFunc(w.Wants, func(x rpc.Want) bool { return x.Artifact == next }); i < 0 || w.Wants[i].Base != art {
		t.Errorf("wants: %+v", w)
	}
	b.Members.Set(append(b.Members.Members(), servertest.Node("us", "c2", starling.RoleCache))...)
	b.Look(term)
	if w := b.Server.Caches.AwaitWants(t.Context(), term, w.Index, 0); w.Replicas != 2 {
		t.Fatalf("replicas %d, want 2", w.Replicas)
	}
}
