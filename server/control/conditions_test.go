package control

import (
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func TestEachPhaseWaitsForItsOwnCondition(t *testing.T) {
	w := newWorld(t, 2)
	west := w.addRegion("west", 1)
	w.app("web", withStrategy(starling.Strategy{Approval: true, Gate: starling.GateAllRegions}))
	id := w.submit(raftfsm.Submit{App: "web"})
	waitsIn := func(phase starling.Phase, kind, text string) {
		t.Helper()
		w.settle()
		w.wantPhase(id, phase)
		wantText(t, w.wantWaits(id, kind)[0].Text, text)
	}
	waitsIn(starling.PhaseQueued, starling.WaitQueue, "free slot")
	w.lease(id)
	waitsIn(starling.PhaseBuilding, starling.WaitBuild, "worker w1")
	w.finishBuild(id)
	west.onCache = holdsOneChunk
	waitsIn(starling.PhaseReplicating, starling.WaitGate, "1 of 4 chunks placed in west")
	west.onCache, w.machines[0].onReport = nil, keepsFetching
	waitsIn(starling.PhaseStaging, starling.WaitMachines, "1 of 2 machines staged in east")
	w.allMachines(nil)
	waitsIn(starling.PhaseAwaitingApproval, starling.WaitApproval, "approve")
	w.Must(raftfsm.TypeApprove, raftfsm.Approve{ID: id})
	west.allMachines(keepsActivating)
	waitsIn(starling.PhaseRollingOut, starling.WaitMachines, "0 of 1 machine of wave 1 healthy in west")
	west.allMachines(nil)
	if d := w.reach(id, starling.PhaseSucceeded); d.Machines.Healthy != 3 {
		t.Errorf("it ended with %+v", d.Machines)
	}
}

func TestEveryKindOfJobSucceedsIfNothingHoldsIt(t *testing.T) {
	for name, s := range map[string]raftfsm.Submit{
		"a commit":       {},
		"a build":        {BuildOnly: &starling.BuildOnly{}},
		"a staged build": {BuildOnly: &starling.BuildOnly{Stage: true}},
		"a rollback":     {Rollback: true},
		"a restart":      {Order: starling.OrderRestart},
		"a stop":         {Order: starling.OrderStop},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 3)
			w.addRegion("west", 1)
			w.app("web", withStrategy(starling.Strategy{Waves: []string{"1", "100%"}}))
			w.release("web")
			w.release("web")
			s.App = "web"
			if d := w.reach(w.submit(s), starling.PhaseSucceeded); !d.EndedAt.Equal(d.CreatedAt) {
				t.Errorf("it took %s", d.EndedAt.Sub(d.CreatedAt))
			}
		})
	}
}

func TestAnotherRegionShowsTheHoldsOfItsCopy(t *testing.T) {
	for _, c := range []struct {
		phase starling.Phase
		want  string
	}{
		{starling.PhaseReplicating, "paused, freeze later"},
		{starling.PhaseStaging, "paused, freeze"},
		{starling.PhaseAwaitingApproval, "paused, freeze, approval"},
		{starling.PhaseRollingOut, "paused, freeze"},
	} {
		w := newWorld(t, 2)
		west := w.addRegion("west", 0)
		w.app("web", withStrategy(starling.Strategy{Approval: c.phase == starling.PhaseAwaitingApproval, Waves: []string{"1", "100%"}}))
		w.allMachines(keepsActivating)
		id := w.reach(w.deploy("web"), c.phase).ID
		w.pauseDeployment(id)
		w.app("web", frozenUntil("04:00"))
		w.settle()
		copied, _ := west.view().Deployment(id)
		var kinds []string
		for _, wait := range west.leader.Waits(west.view(), w.Now)(copied) {
			if wait.Later {
				wait.Kind += " later"
			}
			kinds = append(kinds, wait.Kind)
		}
		if got := strings.Join(kinds, ", "); got != c.want {
			t.Errorf("%s: %s, want %s", c.phase, got, c.want)
		}
	}
}

func TestEndedDeploymentsAndCatchUpsAwaitNoTargets(t *testing.T) {
	l := newLook(t, starling.Counts{})
	l.Dep.Order = starling.OrderCatchUp
	wantText(t, said(waitFor(l.now().waits()...)), "!targets")
	l.Dep.Order, l.Dep.Phase = "", starling.PhaseFailed
	wantEqual(t, "conditions of a deployment", len(l.conditions()), 0)
	l.Dep.BuildOnly = &starling.BuildOnly{}
	wantEqual(t, "conditions of a build", len(l.conditions()), 0)
}
