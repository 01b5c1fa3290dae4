package control

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/rollout/blame"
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

func TestARetrialBelongsToOneWaveOfARunningDeployment(t *testing.T) {
	l := newLook(t, switchedOf(1, 1), withCanaryBake(0), withTrafficAnalysis(starling.TrafficAnalysis{}))
	l.now().observeTraffic()
	c := l.after(time.Minute)
	c.verdict = &blame.Exclusion{Struck: true, Retrial: true}
	end := l.Obs.Now.Add(2 * time.Minute)
	wantEqual(t, "its end", c.retrialEnd(), end)
	wantEqual(t, "analyses that continue", len(l.decider.analyses), 0)
	l.now().step()
	wantEqual(t, "baked during it", l.decider.timers["d1"].baked, false)
	l.decider.forget([]*starling.Deployment{l.Dep})
	wantEqual(t, "later", l.now().retrialEnd(), end)
	l.Dep.Wave = 1
	wantEqual(t, "in the next wave", l.now().retrialEnd(), time.Time{})
	l.Dep.Wave, l.Dep.Phase = 0, starling.PhaseQueued
	l.decider.forget([]*starling.Deployment{l.Dep})
	wantEqual(t, "back in the queue", l.now().retrialEnd(), time.Time{})
	wantEqual(t, "explained in the queue", len(c.whyRetrial()), 0)
	l.Dep.Phase, l.Dep.Spec.Deploy.Strategy.Waves = starling.PhaseRollingOut, []string{"100%"}
	wantEqual(t, "explained in the only wave", len(c.whyRetrial()), 0)
	_, heard := l.reports(ofAnotherGeneration).workingReport("east")
	wantEqual(t, "an old report counts", heard, false)
}

func TestADeploymentWhoseOnlyMachineIsBrokenNamesItAndFails(t *testing.T) {
	w := newWorld(t, 1)
	w.allMachines(cannotStoreTheRelease)
	id := w.deploy("web")
	w.settle()
	wantText(t, w.why(id), "machines are broken: 1 of 1", "east-1 (the disk is full)")
	w.advance(10 * time.Second)
	wantText(t, w.wantPhase(id, starling.PhaseFailed).Reason, "machines are broken: 1 of 1", "east-1 (the disk is full)")
}
