package control

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func TestTargetsThatChooseNoMachineFailAfterTenSeconds(t *testing.T) {
	for name, c := range map[string]struct {
		submit raftfsm.Submit
		phase  starling.Phase
	}{
		"replicating":    {raftfsm.Submit{}, starling.PhaseReplicating},
		"staging":        {raftfsm.Submit{}, starling.PhaseStaging},
		"rolling out":    {raftfsm.Submit{}, starling.PhaseRollingOut},
		"a staged build": {raftfsm.Submit{BuildOnly: &starling.BuildOnly{Stage: true}}, starling.PhaseStaging},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1)
			w.app("web", withTargetsOfRole("web"))
			c.submit.App = "web"
			id := w.reach(w.submit(c.submit), c.phase).ID
			if c.phase == starling.PhaseReplicating {
				w.onCache = holdsOneChunk
			}
			w.retagMachine(w.machines[0], "db")
			w.advance(9 * time.Second)
			w.wantPhase(id, c.phase)
			if c.phase != starling.PhaseReplicating {
				wantText(t, w.wantWaits(id, starling.WaitMachines)[0].Text, "its targets choose no machine")
			}
			w.advance(time.Second)
			wantText(t, w.wantPhase(id, starling.PhaseFailed).Reason, "no machine in east matches the targets")
		})
	}
}

func withTargetsOfRole(role string) func(*starling.App) {
	return func(a *starling.App) { a.Deploy.Targets = "role == " + role }
}

func (w *world) retagMachine(m *testMachine, role string) {
	m.Tags = map[string]string{"role": role}
	w.Must(raftfsm.TypeMachineRegister, raftfsm.MachineRegister{Name: m.Name, Tags: m.Tags, Gossip: m.Addr, Max: starling.MaxCellMachines})
}

func TestAbsentTargetsAreAwaitedUntilTheProgressDeadline(t *testing.T) {
	w := newWorld(t, 2)
	w.app("web", withStrategy(starling.Strategy{ProgressDeadline: starling.Duration(time.Minute)}))
	w.machines[0].Alive, w.machines[1].Alive = false, false
	w.skip(time.Minute)
	w.advance(time.Minute)
	id := w.deploy("web")
	w.advance(59 * time.Second)
	wait := w.wantWaits(id, starling.WaitMachines)[0]
	wantText(t, wait.Text, "none of the 2 machines that it targets is alive", "east-1")
	if !wait.Blocked {
		t.Errorf("%+v", wait)
	}
	w.advance(time.Second)
	wantText(t, w.wantPhase(id, starling.PhaseFailed).Reason, "progress_deadline")
}

func TestMovingAnAppOffAllItsMachinesMustBeAskedFor(t *testing.T) {
	w := newWorld(t, 2)
	w.retagMachine(w.machines[1], "db")
	w.app("web", withTargetsOfRole("web"))
	w.release("web")
	w.app("web", withTargetsOfRole("db"))
	w.allMachines(keepsFetching)
	id := w.deploy("web")
	w.settle()
	w.wantPhase(id, starling.PhaseStaging)
	w.allMachines(nil)
	wantText(t, w.reach(id, starling.PhaseFailed).Reason, "from the one machine that runs it", "--stop-all")
	w.reach(w.deploy("web", func(s *raftfsm.Submit) { s.AllowEmpty = true }), starling.PhaseSucceeded)
}

func TestARegionThatHasNotReportedIsAwaitedBeforeItsTargets(t *testing.T) {
	w := newWorld(t, 1)
	id := w.reach(w.deploy("web"), starling.PhaseStaging).ID
	w.elect(w.testRegion)
	w.wantWaits(id, starling.WaitRegion)
}

func TestWhyNoTargetIsLive(t *testing.T) {
	l := newLook(t, starling.Counts{Broken: 1})
	wantEqual(t, "a broken one", said(l.now().hasLiveTarget()), "none of the machines that it targets works")
	l.goal.Revision++
	wantEqual(t, "blocked by an old report", l.now().hasLiveTarget().waits[0].Blocked, false)
	l.reports(ofAnotherGeneration)
	wantEqual(t, "no report", said(l.now().hasLiveTarget()), "")
	l.Dep.Spec.Deploy.Strategy.Gate, l.Dep.Regions[0].Placed = starling.GateEach, false
	wantText(t, said(l.now().hasLiveTarget()), "choose no machine")
	wantEqual(t, "only leavers", said(newLook(t, starling.Counts{Leaving: starling.Leaving{Target: 1}}).keepsAMachine()), "")
}
