package control

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/internal/teststate"
	"github.com/starlingdeploy/starling/server/control/neighbours"
)

func TestFailedShareOfARollbackIncludesSkippedRegions(t *testing.T) {
	f := teststate.New(t)
	artifact := starling.DigestOf([]byte("v1"))
	if err := errors.Join(
		f.Apply(raftfsm.TypeAppApply, raftfsm.AppApply{App: starling.App{Name: "web"}}),
		f.Apply(raftfsm.TypeArtifactRegister, raftfsm.ArtifactRegister{Artifact: starling.Artifact{Digest: artifact}}),
		f.Apply(raftfsm.TypeSubmit, raftfsm.Submit{ID: "d1", App: "web", Artifact: artifact}),
		f.Apply(raftfsm.TypeFinish, raftfsm.Finish{ID: "d1", Phase: starling.PhaseCancelled, Counts: starling.Counts{Target: 100}}),
	); err != nil {
		t.Fatal(err)
	}
	d := &starling.Deployment{
		App: "web", Home: "east", Phase: starling.PhaseRollingOut, Regions: []starling.Placing{{Name: "east"}, {Name: "west"}},
		RollbackOf: "d0", Rollback: &starling.RollbackSummary{From: starling.PlanRelease{Deployment: "d1"}},
	}
	d.Spec.Deploy.Strategy = starling.Strategy{Waves: []string{"100%"}, MaxFailed: "5%"}
	for failed, want := range map[int]bool{1: false, 5: false, 6: true} {
		report := Report{Counts: starling.Counts{Target: 10, Failed: failed}}
		c := Deciding{View: f.FSM.View(), Dep: d, Obs: &Observations{
			Now: f.Now, Since: f.Now.Add(-time.Hour), dirs: &neighbours.Directories{}, Reports: map[string]map[string]Report{"web": {"east": report}},
		}}
		if got := c.tally(); got.tooManyFailed() != want {
			t.Errorf("%d of 100 failed: too many is %v", failed, !want)
		}
	}
}

func TestARegionWithoutTheArtifactIsAwaitedUntilItIsSilentForTenSeconds(t *testing.T) {
	w := newWorld(t, 1)
	west := w.addRegion("west", 1)
	w.app("web", withStrategy(starling.Strategy{Gate: starling.GateEach}))
	west.onCache = holdsOneChunk
	west.allMachines(keepsFetching)
	id := w.deploy("web")
	w.settle()
	west.cutOff = true
	w.advance(9 * time.Second)
	w.wantPhase(id, starling.PhaseRollingOut)
	w.wantWaits(id, starling.WaitGate)
	w.advance(time.Second)
	if d := w.wantPhase(id, starling.PhaseSucceeded); d.Machines.Target != 1 || !slices.Equal(d.UnreachableRegions, []string{"west"}) {
		t.Errorf("%+v, unreachable: %v", d.Machines, d.UnreachableRegions)
	}
}

func TestAShareIsJudgedOnceEveryReachableRegionHasReportedOnTheWave(t *testing.T) {
	w := newWorld(t, 2)
	west := w.addRegion("west", 2)
	w.addRegion("zenith", 2).allMachines(keepsActivating)
	w.app("web", withStrategy(starling.Strategy{MaxFailed: starling.MaxFailedAuto}))
	w.allMachines(failsToActivate)
	id := w.reach(w.deploy("web"), starling.PhaseRollingOut).ID
	west.cutOff = true
	w.advance(9 * time.Second)
	w.wantPhase(id, starling.PhaseRollingOut)
	w.advance(time.Second)
	w.wantPhase(id, starling.PhaseFailed)
}

func TestAMachineThatMayFailToStageDoesNotHoldTheRollout(t *testing.T) {
	w := newWorld(t, 2)
	w.app("web", withStrategy(starling.Strategy{MaxFailed: "1"}))
	w.machines[0].onReport = func(_ *starling.Goal, r *starling.MachineReport) { r.State = starling.MachineFailed }
	id := w.deploy("web")
	w.settle()
	w.wantPhase(id, starling.PhaseSucceeded)
}

func TestMachinesCountBeforeTheirRegionHoldsTheArtifactUnlessTheGatePassesIt(t *testing.T) {
	l := newLook(t, switchedOf(0, 2))
	l.Dep.Regions[0].Placed = false
	wantEqual(t, "all regions", l.tally().counts.Target, 2)
	l.Dep.Spec.Deploy.Strategy.Gate = starling.GateEach
	wantEqual(t, "each", l.tally().counts.Target, 0)
	wantEqual(t, "stragglers after an old report", l.reports(ofAnotherGeneration).tally().stragglers, 0)
}
