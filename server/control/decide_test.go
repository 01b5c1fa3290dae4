package control

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/internal/teststate"
)

func TestCountsAreCheckpointedEvery15SecondsWhileMachinesAreAwaited(t *testing.T) {
	for name, c := range map[string]struct {
		onCache func(*rpc.CacheReport)
		kept    int
	}{"staging": {nil, 2}, "replicating": {holdsOneChunk, 0}} {
		w := newWorld(t, 2)
		w.onCache = c.onCache
		w.machines[0].onReport = keepsFetching
		id := w.deploy("web")
		w.settle()
		before := w.deployment(id).Machines
		w.addMachine(teststate.Node("east", "east-3", starling.RoleMachine))
		w.advance(14 * time.Second)
		early := w.deployment(id).Machines
		w.advance(time.Second)
		if got := w.deployment(id).Machines; !SameCounts(early, before) || got.Staged != c.kept {
			t.Errorf("%s: %+v after 14 s, and %+v after 15 s", name, early, got)
		}
	}
}

func TestCountsDifferByAnyNumberOrNamedMachine(t *testing.T) {
	for _, n := range []starling.Counts{
		{Target: 1}, {Broken: 1}, {Leaving: starling.Leaving{Due: 1}},
		{Samples: []starling.FailureSample{{Node: "m1"}}}, {Distrusted: []starling.Accused{{Node: "m1"}}},
	} {
		if SameCounts(n, starling.Counts{}) || !SameCounts(n, n) {
			t.Errorf("%+v", n)
		}
	}
}

func TestASuccessRecordsItsBakesAndEmptyRegions(t *testing.T) {
	w := newWorld(t, 2)
	w.addRegion("west", 0)
	w.app("web", withStrategy(starling.Strategy{Waves: []string{"1", "100%"}, Bake: starling.Duration(2 * time.Second)}))
	id := w.deploy("web")
	w.advance(2 * time.Second)
	d := w.wantPhase(id, starling.PhaseSucceeded)
	if release, _ := w.view().Release("web"); !slices.Equal(release.EmptyRegions, []string{"west"}) || d.AppTime.Windows != (starling.Windows{WindowsMS: 2000, Healthy: 2}) {
		t.Errorf("empty regions %v, windows %+v", release.EmptyRegions, d.AppTime.Windows)
	}
}

func TestTheDeciderRemembersNothingOfAnEndedDeployment(t *testing.T) {
	w := newWorld(t, 2)
	w.app("web", withStrategy(starling.Strategy{Waves: []string{"1", "100%"}, MaxFailed: starling.MaxFailedAuto, Bake: starling.Duration(time.Minute)}))
	id := w.deploy("web")
	w.advance(20 * time.Second)
	w.Must(raftfsm.TypeFinish, raftfsm.Finish{ID: id, Phase: starling.PhaseCancelled})
	w.advance(time.Minute)
	if got := w.leader.Decider; !reflect.DeepEqual(got, NewDecider()) {
		t.Errorf("%+v", got)
	}
}

func TestOnlyPhasesThatCountMachinesHaveCheckpoints(t *testing.T) {
	l := newLook(t, switchedOf(0, 1))
	l.Dep.Phase = starling.PhaseAwaitingApproval
	wantEqual(t, "awaiting approval", l.proposes(time.Minute, raftfsm.TypeCheckpoint), true)
	for _, d := range []starling.Deployment{{Phase: starling.PhaseQueued}, {Phase: starling.PhaseRollingOut, Order: starling.OrderCatchUp}} {
		l.Dep.Phase, l.Dep.Order = d.Phase, d.Order
		c := l.after(time.Minute)
		c.checkpoint()
		wantEqual(t, string(d.Phase), len(c.out), 0)
	}
}
