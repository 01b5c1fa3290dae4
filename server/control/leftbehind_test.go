package control

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func cannotStoreTheRelease(_ *starling.Goal, r *starling.MachineReport) {
	r.State, r.Fault = starling.MachineFetching, starling.FaultDiskFull
}

func TestTooManyBrokenMachinesFailADeploymentAfterTenSeconds(t *testing.T) {
	w := newWorld(t, 8)
	w.allMachines(cannotStoreTheRelease)
	w.machines[7].Alive = false
	w.advance(time.Minute)
	id := w.deploy("web")
	w.settle()
	w.Must(raftfsm.TypePause, raftfsm.Pause{ID: id, Paused: true})
	w.advance(time.Minute) // a pause stops the clock
	w.Must(raftfsm.TypePause, raftfsm.Pause{ID: id})
	w.advance(10*time.Second - time.Millisecond)
	if got := w.wantWaits(id, starling.WaitBroken, starling.WaitMachines)[0]; !got.Blocked {
		t.Errorf("%+v", got)
	}
	w.advance(time.Millisecond)
	wantText(t, w.wantPhase(id, starling.PhaseFailed).Reason, "east-5 and 2 more", "east-8 (absent)")
}

func TestBrokenMachinesOnlyHoldARollbackOrAStop(t *testing.T) {
	for _, s := range []raftfsm.Submit{{App: "web", Rollback: true}, {App: "web", Order: starling.OrderStop}} {
		w := newWorld(t, 2)
		w.release("web")
		w.release("web")
		w.allMachines(cannotStoreTheRelease)
		id := w.submit(s)
		w.advance(time.Minute)
		if got := w.wantWaits(id, starling.WaitBroken, starling.WaitMachines)[0]; !got.Blocked {
			t.Errorf("%+v", got)
		}
	}
}

func TestTheReplacementOfABrokenCanaryIsObservedTwiceAsLong(t *testing.T) {
	for name, c := range map[string]struct{ brokeAfter, want time.Duration }{
		"early":                         {20 * time.Second, 40 * time.Second},
		"half the time to the deadline": {10 * time.Minute, 10 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 4)
			var canary string
			w.allMachines(func(g *starling.Goal, r *starling.MachineReport) {
				if keepsActivating(g, r); r.State == starling.MachineActivating {
					canary = r.Node
				}
			})
			id := w.rollOutWeb(withMaxFailed("auto"), withStrategyOfThreeWaves)
			w.advance(c.brokeAfter)
			wantText(t, w.why(id), "!A machine broke")
			w.allMachines(func(_ *starling.Goal, r *starling.MachineReport) {
				if r.Node == canary {
					r.State, r.Ailing, r.Fault, r.FaultAfterStart = starling.MachineFailed, true, starling.FaultDiskError, true
				}
			})
			w.advance(c.want - time.Millisecond)
			wantText(t, w.why(id), "is being observed", "Broken and left behind: "+canary, "A machine broke after the release started")
			w.advance(time.Millisecond)
			wantText(t, w.why(id), "wave 2 of 3", "!being observed", "!A machine broke")
		})
	}
}

func withStrategyOfThreeWaves(a *starling.App) {
	a.Deploy.Strategy.Waves, a.Deploy.Strategy.Bake = []string{"1", "2", "100%"}, starling.Duration(time.Second)
}
