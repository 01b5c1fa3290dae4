package control

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func asHotfix(s *raftfsm.Submit) { s.IgnoreFreeze = true }

func atPriority(n int) func(*raftfsm.Submit) { return func(s *raftfsm.Submit) { s.Priority = n } }

// newHeldWorld has a release d1, and a deployment d2 that is held in the given way.
func newHeldWorld(t *testing.T, hold string, changes ...func(*raftfsm.Submit)) (w *world, held string) {
	t.Helper()
	w = newWorld(t, 2)
	w.release("web")
	w.app("web", withStrategy(starling.Strategy{Approval: hold == "approval", Waves: []string{"1", "100%"}}))
	held = w.deploy("web", changes...)
	if strings.HasSuffix(hold, "rollout") {
		w.reach(held, starling.PhaseRollingOut)
	} else if hold != "approval" {
		w.reach(held, starling.PhaseStaging)
	}
	switch {
	case strings.HasPrefix(hold, "paused"):
		w.pauseDeployment(held)
	case strings.HasPrefix(hold, "frozen"):
		w.app("web", frozenUntil("04:00"))
	case strings.HasPrefix(hold, "slow"):
		w.allMachines(keepsFetching)
	}
	w.settle()
	return w, held
}

func TestWhoPassesAHeldDeployment(t *testing.T) {
	type submit = raftfsm.Submit
	const cancel = "To go first, run `starling cancel d2`"
	for name, c := range map[string]struct {
		hold   string
		held   func(*submit)
		urgent submit
		why    string // empty: it passes
	}{
		"a hotfix passes a freeze":             {"frozen", atPriority(9), submit{IgnoreFreeze: true}, ""},
		"a higher priority passes a pause":     {"paused", atPriority(1), submit{Priority: 2}, ""},
		"a higher priority passes an approval": {"approval", atPriority(0), submit{Priority: 1}, ""},
		"a stop passes a hotfix":               {"paused", asHotfix, submit{Order: starling.OrderStop}, ""},
		"a restart passes a pause":             {"paused", atPriority(9), submit{Order: starling.OrderRestart}, ""},
		"a hotfix passes a frozen rollout":     {"frozen rollout", atPriority(0), submit{IgnoreFreeze: true}, ""},
		"not the same priority":                {"paused", atPriority(1), submit{Priority: 1}, "deploy with a higher `--priority`, or"},
		"not an ordinary one":                  {"approval", atPriority(0), submit{}, "held: someone with the approver role"},
		"not a priority, a hotfix":             {"paused", asHotfix, submit{Priority: 9}, "`--ignore-freeze` and a higher `--priority`"},
		"not a priority, a frozen rollout":     {"frozen rollout", atPriority(0), submit{Priority: 9}, "deploy with `--ignore-freeze`, or"},
		"nothing passes a paused rollout":      {"paused rollout", atPriority(0), submit{IgnoreFreeze: true}, cancel},
		"not a start of an app that runs":      {"paused", atPriority(0), submit{Order: starling.OrderStart}, cancel},
		"nothing passes one that is not held":  {"slow", atPriority(0), submit{IgnoreFreeze: true}, "!held"},
	} {
		t.Run(name, func(t *testing.T) {
			w, held := newHeldWorld(t, c.hold, c.held)
			c.urgent.App = "web"
			urgent := w.submit(c.urgent)
			wantText(t, w.why(urgent), cmp.Or(c.why, "so this one passes it"))
			if holds := w.leader.HoldsAny(w.view(), []*starling.Deployment{w.deployment(held)}, w.Now); holds != (c.hold != "slow") {
				t.Errorf("it is held: %t", holds)
			}
			w.round()
			if by := w.deployment(held).PassedBy; (by == urgent) != (c.why == "") {
				t.Errorf("it is passed by %q", by)
			}
		})
	}
}

func TestTheMostUrgentDeploymentPassesFirst(t *testing.T) {
	w, held := newHeldWorld(t, "paused")
	w.deploy("web", atPriority(1))
	first := w.deploy("web", atPriority(5))
	w.deploy("web", atPriority(5))
	w.pauseDeployment(w.deploy("web", atPriority(9)))
	w.submit(raftfsm.Submit{App: "web", Priority: 9, BuildOnly: &starling.BuildOnly{}})
	w.round()
	if by := w.deployment(held).PassedBy; by != first {
		t.Errorf("it is passed by %q, want %s", by, first)
	}
}

func TestAPassedDeploymentContinuesUnlessItWouldUndoTheUrgentOne(t *testing.T) {
	for name, c := range map[string]struct {
		urgent raftfsm.Submit
		why    string
		then   starling.Phase
	}{
		"a hotfix":  {raftfsm.Submit{IgnoreFreeze: true}, "this one is cancelled", starling.PhaseCancelled},
		"a restart": {raftfsm.Submit{Order: starling.OrderRestart}, "It continues afterwards", starling.PhaseStaging},
	} {
		t.Run(name, func(t *testing.T) {
			w, held := newHeldWorld(t, "frozen")
			c.urgent.App = "web"
			urgent := w.submit(c.urgent)
			w.round()
			if wait := w.wantWaits(held, starling.WaitDeployment, starling.WaitFreeze)[0]; wait.Subject != urgent || !wait.Blocked {
				t.Errorf("%+v", wait)
			}
			wantText(t, w.why(held), c.why)
			w.reach(urgent, starling.PhaseSucceeded)
			w.settle()
			w.wantPhase(held, c.then)
		})
	}
}

func TestAPassEndsIfTheUrgentDeploymentIsCancelled(t *testing.T) {
	w, held := newHeldWorld(t, "frozen")
	urgent := w.submit(raftfsm.Submit{App: "web", IgnoreFreeze: true})
	w.settle()
	w.app("web")
	holds := func() bool { return w.leader.HoldsAny(w.view(), []*starling.Deployment{w.deployment(held)}, w.Now) }
	if !holds() {
		t.Error("a passed deployment is not held")
	}
	w.Must(raftfsm.TypeFinish, raftfsm.Finish{ID: urgent, Phase: starling.PhaseCancelled})
	w.wantWaits(held)
	w.reach(held, starling.PhaseSucceeded)
}

func TestAnUrgentDeploymentPassesOnlyOlderOnesBehindIt(t *testing.T) {
	w, _ := newHeldWorld(t, "slow")
	older := w.deploy("web")
	w.pauseDeployment(older)
	w.skip(time.Second)
	urgent := w.deploy("web", atPriority(1))
	newer := w.deploy("web")
	w.pauseDeployment(newer)
	w.settle()
	if o, n := w.deployment(older).PassedBy, w.deployment(newer).PassedBy; o != urgent || n != "" {
		t.Errorf("the older is passed by %q, and the newer by %q", o, n)
	}
}

func TestOrdersPassOnlyIfTheyApplyToAStoppedApp(t *testing.T) {
	for order, passes := range map[starling.Order]bool{starling.OrderStart: true, starling.OrderStop: false, starling.OrderRestart: false} {
		w := newWorld(t, 1)
		w.release("web")
		w.reach(w.submit(raftfsm.Submit{App: "web", Order: starling.OrderStop}), starling.PhaseSucceeded)
		held := w.reach(w.deploy("web"), starling.PhaseStaging).ID
		w.pauseDeployment(held)
		w.submit(raftfsm.Submit{App: "web", Order: order})
		w.round()
		if passed := w.deployment(held).PassedBy != ""; passed != passes {
			t.Errorf("%s passes: %t", order, passed)
		} else if passed {
			wantText(t, w.why(held), "It continues afterwards")
		}
	}
}

// A server of the previous release makes the state machine refuse a pass.
func TestAPassThatTakesFiveSecondsIsNoLongerPromised(t *testing.T) {
	w, _ := newHeldWorld(t, "paused")
	urgent := w.deploy("web", asHotfix)
	w.skip(5*time.Second - 1)
	wantText(t, w.why(urgent), "passes it")
	w.skip(1)
	wantText(t, w.why(urgent), "To go first, run `starling cancel d2`")
	if wait := w.wantWaits(urgent, starling.WaitDeployment, starling.WaitDeployment)[1]; !wait.Blocked {
		t.Errorf("%+v", wait)
	}
	planned := *w.deployment(urgent)
	planned.ID = ""
	wantText(t, fmt.Sprint(w.leader.PlannedWaits(w.view(), &planned, w.Now)), "passes it")
}

func TestAnApprovalThatIsNotDueYetIsNotReportedAsAHold(t *testing.T) {
	w := newWorld(t, 1)
	w.app("web", withStrategy(starling.Strategy{Approval: true}))
	w.reach(w.deploy("web"), starling.PhaseStaging)
	w.wantWaits(w.deploy("web"), starling.WaitDeployment)
}

func TestWhichDeploymentsMayPass(t *testing.T) {
	type deployment = starling.Deployment
	v := newLook(t, starling.Counts{}).View
	for name, c := range map[string]struct {
		d    deployment
		want bool
	}{
		"an ordinary one":               {deployment{}, false},
		"a rollback":                    {deployment{RollbackOf: "d1"}, true},
		"one that has been passed":      {deployment{Priority: 1, PassedBy: "d1"}, false},
		"a catch-up":                    {deployment{Order: starling.OrderCatchUp}, false},
		"a stop before a first release": {deployment{Order: starling.OrderStop}, true},
	} {
		wantEqual(t, name, mayPass(v, &c.d), c.want)
	}
	paused := wait{Kind: starling.WaitPaused}
	wantEqual(t, "a rollback yields", yields(&deployment{RollbackOf: "d1"}, paused, &deployment{Order: starling.OrderStop, Priority: 1}), false)
}

func TestARollbackGoesBeforeAPausedHotfixInTheQueueAndCancelsIt(t *testing.T) {
	for preempts, cause := range map[bool]starling.Cause{true: starling.CausePreempted, false: starling.CausePassed} {
		w := newWorld(t, 1)
		w.release("web")
		w.release("web")
		hotfix := w.deploy("web", asHotfix)
		w.pauseDeployment(hotfix)
		w.skip(time.Second) // only older deployments are passed
		rollback := w.submit(raftfsm.Submit{App: "web", Rollback: true, Preempt: preempts, Stepwise: preempts})
		wantEqual(t, "cancelled at once", w.deployment(hotfix).Phase.Terminal(), preempts)
		w.reach(rollback, starling.PhaseSucceeded)
		wantEqual(t, "the cause", w.wantPhase(hotfix, starling.PhaseCancelled).EndCause(), cause)
	}
}
