package control

import (
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// frozenUntil is a change for app. The clock of a world begins at 03:00 UTC.
func frozenUntil(clock string) func(*starling.App) {
	return func(a *starling.App) {
		a.Deploy.Strategy.Freeze = []starling.Freeze{{Name: "night", From: "02:00", To: clock}}
	}
}

func TestAFreezeHoldsTheFirstWaveUntilItEnds(t *testing.T) {
	w := newWorld(t, 1)
	w.app("web", frozenUntil("03:30"))
	id := w.deploy("web")
	if wait := w.wantWaits(id, starling.WaitFreeze)[0]; !wait.Later {
		t.Errorf("while it is queued: %+v", wait)
	}
	wantText(t, w.why(id), "about to start", "frozen by night until Fri 2026-01-02 03:30 UTC", "--ignore-freeze", "!deadline")

	w.app("web", frozenUntil("04:00"))
	w.advance(10 * time.Minute)
	if wait := w.wantWaits(id, starling.WaitFreeze)[0]; wait.Later || !wait.Blocked {
		t.Errorf("once it is staged: %+v", wait)
	}
	wantText(t, w.why(id), "until Fri 2026-01-02 04:00 UTC", "fails at its deadline, in 20m")

	w.app("web", frozenUntil("03:15"))
	w.advance(5 * time.Minute)
	w.wantPhase(id, starling.PhaseSucceeded)
}

func TestAFreezeLetsTheWaveUnderWayFinish(t *testing.T) {
	for waves, want := range map[string]starling.Phase{"100%": starling.PhaseSucceeded, "1 100%": starling.PhaseRollingOut} {
		w := newWorld(t, 2)
		w.app("web", withStrategy(starling.Strategy{Waves: strings.Fields(waves)}))
		id := w.reach(w.deploy("web"), starling.PhaseRollingOut).ID
		w.app("web", frozenUntil("04:00"))
		w.settle()
		w.wantPhase(id, want)
	}
}

func TestAFreezeHoldsNoHotfixRollbackOrOrder(t *testing.T) {
	w := newWorld(t, 1)
	w.release("web")
	w.app("web", frozenUntil("04:00"))
	for _, s := range []raftfsm.Submit{{Artifact: w.artifact("fix"), IgnoreFreeze: true}, {Rollback: true}, {Order: starling.OrderRestart}} {
		s.App = "web"
		id := w.submit(s)
		w.settle()
		w.wantPhase(id, starling.PhaseSucceeded)
	}
}

func TestAFrozenDeploymentReachesItsApproval(t *testing.T) {
	w := newWorld(t, 1)
	w.app("web", withStrategy(starling.Strategy{Approval: true}), frozenUntil("04:00"))
	id := w.deploy("web")
	w.settle()
	w.wantWaits(id, starling.WaitFreeze, starling.WaitApproval)
}

func TestAPlanIsFrozenByItsOwnFile(t *testing.T) {
	w := newWorld(t, 0)
	w.app("web")
	for zone, want := range map[string]string{"UTC": "until Fri 2026-01-02 04:00 UTC", "Mars/Olympus": "its time zone cannot be found"} {
		planned := &starling.Deployment{App: "web", Home: "east", Phase: starling.PhaseQueued}
		planned.Spec.Deploy.Strategy.Freeze = []starling.Freeze{{Name: "night", From: "02:00", To: "04:00", Zone: zone}}
		wantText(t, w.leader.Frozen(w.view(), planned, w.Now), want)
	}
}
