package control

import (
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/internal/teststate"
	"github.com/starlingdeploy/starling/server/control/neighbours"
	"github.com/starlingdeploy/starling/server/control/placement"
)

func TestWhyNamesBrokenCachesOfAnotherRegion(t *testing.T) {
	r := LeaderState{Dirs: neighbours.NewDirectories()}
	d := &starling.Deployment{Artifact: starling.Digest{1}, Regions: []starling.Placing{{Name: "eu"}}}
	for _, broken := range [][]starling.BrokenNode{nil, {{Node: "c", Region: "eu", Fault: starling.FaultDiskFull}}, nil} {
		r.Dirs.Learn(rpc.MirrorBatch{Directory: rpc.Directory{Region: "eu", BlockingCaches: broken}}, time.Unix(1, 0))
		if why := r.whyCaches(d); len(why) != len(broken) {
			t.Errorf("%q for %v", why, broken)
		}
	}
}

func TestWhyNamesBrokenCachesOfItsOwnRegion(t *testing.T) {
	r := LeaderState{Caches: placement.NewCacheBoard(), Conf: LeaderConfig{Region: "us"}}
	r.Caches.SetMembers([]starling.Node{teststate.Node("us", "c", starling.RoleCache)})
	d := &starling.Deployment{Artifact: starling.Digest{1}, Regions: []starling.Placing{{Name: "us"}}}
	for fault, lines := range map[starling.NodeFault]int{"": 0, starling.FaultDiskReadOnly: 1} {
		if err := r.Caches.Record(rpc.CacheReport{Name: "c", Fault: fault}, time.Unix(1, 0)); err != nil {
			t.Fatal(err)
		}
		if why := r.whyCaches(d); len(why) != lines {
			t.Errorf("%q for the fault %q", why, fault)
		}
	}
}

// wantAwaitedCaches checks that a deployment waits for the caches of some regions, and for nothing else.
func (w *world) wantAwaitedCaches(id string, regions ...string) {
	w.t.Helper()
	waits := w.waits(id)
	if !slices.EqualFunc(waits, regions, func(w starling.Wait, region string) bool { return w.Kind == starling.WaitGate && w.Region == region }) {
		w.t.Errorf("it waits for %+v, want the caches of %q", waits, regions)
	}
}

func TestTheGateWaitsForTheRegionsThatLackTheArtifact(t *testing.T) {
	w, west := eastAndWest(t, 0, 0)
	west.onCache = holdsOneChunk
	id := w.deploy("web")
	w.settle()
	want := func(when string, wait starling.Wait) {
		t.Helper()
		if got := w.waits(id); len(got) != 1 || got[0] != wait {
			t.Errorf("%s: %+v, want %+v", when, got, wait)
		}
	}
	w.skip(10*time.Second - 1)
	want("while west reports", starling.Wait{Kind: starling.WaitGate, Region: "west", Done: 1, Total: 4, Text: "1 of 4 chunks placed in west"})
	w.skip(1)
	want("after 10 s of silence", starling.Wait{
		Kind: starling.WaitRegion, Region: "west", Done: 1, Total: 4, Blocked: true, Text: "1 of 4 chunks placed in west (last heard 10s ago)",
	})
	w.elect(w.testRegion)
	w.reportAsWest(starling.RegionReport{Generation: starling.Generation{Epoch: 1}, Placing: starling.Placing{Placed: true}})
	want("with a report on an earlier goal", starling.Wait{Kind: starling.WaitRegion, Region: "west", Text: "west has not reported"})
	w.reportAsWest(starling.RegionReport{Placing: starling.Placing{Placed: true}})
	want("until the report is committed", starling.Wait{Kind: starling.WaitGate, Text: "the regions' reports of the artifact are being recorded"})
}

func TestWhyExplainsARegionThatLacksTheArtifact(t *testing.T) {
	const progress = "holds 1 of 4 chunks after 1m"
	for name, c := range map[string]struct {
		late   int // the index of the region
		change func(*world, *testRegion)
		want   string
	}{
		"the home is slow":       {0, func(*world, *testRegion) {}, "Region east " + progress + "."},
		"another region is slow": {1, func(*world, *testRegion) {}, "Region west " + progress + "."},
		"the home has no cache":  {0, func(w *world, r *testRegion) { r.members[0].Alive = false; w.settle() }, "; it has no live cache."},
		"another has no cache":   {1, func(w *world, r *testRegion) { r.members[0].Alive = false; w.settle() }, "; it has no live cache."},
		"it has fallen silent":   {1, (*world).loseContact, "; it has been silent for 10s:"},
		"the leader is new": {
			1, func(w *world, _ *testRegion) { w.elect(w.testRegion) }, "Region west has not reported its progress; this leader has not heard from it yet.",
		},
		"it sends no report": {
			1, func(w *world, r *testRegion) { r.withholdReports(); w.elect(w.testRegion); w.settle() }, "Region west has not reported its progress.",
		},
		"it sent none, and has fallen silent": {
			1, func(w *world, r *testRegion) { r.withholdReports(); w.elect(w.testRegion); w.loseContact(r) }, "; none of its servers responds:",
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, _ := eastAndWest(t, 1, 1)
			w.release("web")
			w.regions[c.late].onCache = holdsOneChunk
			id := w.deploy("web")
			w.advance(time.Minute)
			c.change(w, w.regions[c.late])
			wantText(t, w.why(id), c.want)
		})
	}
}

func TestWhyStatesTheGate(t *testing.T) {
	for name, c := range map[string]struct {
		app  func(*starling.App)
		want []string
	}{
		"all":      {withRegionGate(starling.GateAllRegions), []string{"Gate: all regions must", "!does not count"}},
		"quorum":   {withRegionGate(starling.GateQuorum), []string{"Gate: a majority of regions must"}},
		"each":     {withRegionGate(starling.GateEach), []string{"Gate: one region must"}},
		"excluded": {onlyInEast, []string{"It does not count west"}},
	} {
		t.Run(name, func(t *testing.T) {
			w, west := eastAndWest(t, 1, 1)
			w.onCache, west.onCache = holdsOneChunk, holdsOneChunk
			w.app("web", c.app)
			id := w.deploy("web")
			w.settle()
			wantText(t, w.why(id), c.want...)
		})
	}
}

func TestABuildWaitsForAllRegionsWhateverTheGate(t *testing.T) {
	w, west := eastAndWest(t, 1, 1)
	west.onCache = holdsOneChunk
	w.app("web", withRegionGate(starling.GateEach))
	id := w.submit(raftfsm.Submit{App: "web", BuildOnly: &starling.BuildOnly{}})
	w.reach(id, starling.PhaseReplicating)
	w.settle()
	w.wantAwaitedCaches(id, "west")
	wantText(t, w.why(id), "!Gate")
	west.onCache = nil
	w.settle()
	w.wantPhase(id, starling.PhaseSucceeded)
}

func TestSuccessWaitsForLateRegionsWhileTheyAnswer(t *testing.T) {
	w, west := eastAndWest(t, 2, 1)
	north := w.addRegion("north", 1)
	w.app("web", withStrategy(starling.Strategy{Gate: starling.GateEach, Waves: []string{"1", "100%"}}))
	w.release("web")
	west.onCache, north.onCache = holdsOneChunk, holdsOneChunk
	id := w.deploy("web")
	w.settle()
	if wave := w.deployment(id).Wave; wave != 1 {
		t.Errorf("it waits in wave %d, not in the last", wave)
	}
	w.wantAwaitedCaches(id, "north", "west")
	w.loseContact(north)
	w.wantAwaitedCaches(id, "west")
	w.loseContact(west)
	w.wantPhase(id, starling.PhaseSucceeded)
}

func TestTheNextGroupWaitsOnlyForLateRegionsOfEarlierGroups(t *testing.T) {
	w, west := eastAndWest(t, 1, 1)
	north := w.addRegion("north", 1)
	west.onCache, north.onCache = holdsOneChunk, holdsOneChunk
	w.app("web", withStrategy(starling.Strategy{Gate: starling.GateEach, Regions: [][]string{{"east", "west"}, {"north"}}}))
	id := w.deploy("web")
	w.settle()
	w.wantAwaitedCaches(id, "west")
	west.onCache = nil
	w.settle()
	w.wantAwaitedCaches(id, "north")
	if group := w.deployment(id).Step().Group; group != 1 {
		t.Errorf("it waits in group %d, not in that of north", group)
	}
}

func TestAQueuedDeploymentOfFilesThatHaveJustFailedIsCancelled(t *testing.T) {
	w := newWorld(t, 1)
	w.allMachines(failsToActivate)
	first := w.deployment(w.deploy("web"))
	second := w.submit(raftfsm.Submit{App: "web", Artifact: first.Artifact})
	w.skip(time.Second)
	if d := w.reach(second, starling.PhaseCancelled); d.Cause != starling.CauseRejected {
		t.Errorf("the cause is %q", d.Cause)
	}
}

func TestAnUpgradeWaitsForTheGateAndThenForTheMembers(t *testing.T) {
	w := newWorld(t, 1)
	w.members[1].Tags[starling.TagSelfUpgrade] = "true"
	w.onCache = holdsOneChunk
	w.Must(raftfsm.TypeAppApply, raftfsm.AppApply{App: starling.App{Name: "upgrade", Deploy: starling.DeploySpec{Upgrade: true}}})
	id := w.deploy("upgrade")
	w.settle()
	w.wantWaits(id, starling.WaitGate)
	w.onCache = nil
	w.settle()
	w.wantWaits(id, starling.WaitUpgrade)
}

func TestWhyNamesBrokenCachesOnlyWhereTheArtifactIsNeeded(t *testing.T) {
	const home, other = "Cache c1 of region east is broken", "Cache c1 of region west is broken"
	w, west := eastAndWest(t, 1, 1)
	breaks := func(r *rpc.CacheReport) { holdsOneChunk(r); r.Fault = starling.FaultDiskReadOnly }
	w.onCache, west.onCache = breaks, breaks
	id := w.submit(raftfsm.Submit{App: "web"})
	w.lease(id)
	w.settle()
	wantText(t, w.why(id), home, "!"+other)
	w.onCache = nil
	w.finishBuild(id)
	w.settle()
	w.onCache = breaks
	w.settle()
	wantText(t, w.why(id), "!"+home, other)
}
