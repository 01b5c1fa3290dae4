package control

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func (w *world) pauseDeployment(id string) {
	w.Must(raftfsm.TypePause, raftfsm.Pause{ID: id, Paused: true})
}

func TestAPauseHoldsEveryPhase(t *testing.T) {
	for _, phase := range []starling.Phase{starling.PhaseQueued, starling.PhaseReplicating, starling.PhaseStaging, starling.PhaseRollingOut} {
		w := newWorld(t, 1)
		id := w.reach(w.deploy("web"), phase).ID
		w.pauseDeployment(id)
		w.advance(time.Minute)
		w.wantPhase(id, phase)
		if wait := w.wantWaits(id, starling.WaitPaused)[0]; !wait.Blocked {
			t.Errorf("%s: %+v", phase, wait)
		}
		wantText(t, w.why(id), "paused by test 1m ago", "`starling resume d1`")
	}
}

func TestAPausedBuildAsksForNoSlot(t *testing.T) {
	w := newWorld(t, 0)
	id := w.submit(raftfsm.Submit{App: "web"})
	w.pauseDeployment(id)
	w.wantWaits(id, starling.WaitPaused)
}

func TestWhySaysWhoMustApprove(t *testing.T) {
	for name, c := range map[string]struct {
		strategy starling.Strategy
		why      []string
	}{
		"anyone":        {starling.Strategy{Approval: true}, []string{"approval for 1m", "`starling approve d1`", "!hash"}},
		"with the plan": {starling.Strategy{Approval: true, ApprovalPlan: true}, []string{"with the hash of the plan"}},
		"two people":    {starling.Strategy{Approval: true, Approvers: &starling.Approvers{Count: 2}}, []string{"2 must approve", "Each approver"}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1)
			w.app("web", withStrategy(c.strategy))
			id := w.deploy("web")
			w.advance(time.Minute)
			wantText(t, w.why(id), c.why...)
			if wait := w.wantWaits(id, starling.WaitApproval)[0]; !wait.Blocked {
				t.Errorf("%+v", wait)
			}
		})
	}
}

func TestAPlanShowsAnApprovalThatLiesAhead(t *testing.T) {
	w := newWorld(t, 1)
	w.app("web", withStrategy(starling.Strategy{Approval: true}))
	ahead := func(id string) bool {
		return starling.FindWait(w.leader.PlannedWaits(w.view(), w.deployment(id), w.Now), starling.WaitApproval).Later
	}
	id := w.deploy("web")
	if build := w.submit(raftfsm.Submit{App: "web", BuildOnly: &starling.BuildOnly{}}); !ahead(id) || ahead(build) {
		t.Errorf("ahead of a deployment: %t; of a build: %t", ahead(id), ahead(build))
	}
	w.settle()
	w.Must(raftfsm.TypeApprove, raftfsm.Approve{ID: id})
	if ahead(id) {
		t.Error("it lies ahead of a rollout")
	}
}

func TestAPauseWithoutARecordNamesNobody(t *testing.T) {
	l := newLook(t, starling.Counts{})
	l.Dep.Paused = true
	wantText(t, l.notPaused().waits[0].sentences(nil)[0], "It was paused: nothing starts")
}
