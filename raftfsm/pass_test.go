package raftfsm

import (
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestAPassedDeploymentOutlastsAnAutomaticRollback(t *testing.T) {
	w := playUnfinished(t, "v1 v2 v3:fetching v4:queued")
	open := w.fsm.View().ActiveOf("web")
	held, urgent := open[0], open[1]
	w.must(w.cmd(TypePass, Pass{ID: held.ID, Phase: held.Phase, By: urgent.ID, Hold: "frozen"}))
	running := w.fsm.View().Releases("web")[0]
	failed := &Revert{Deployment: running.Deployment, Release: running.Generation, Reason: "errors"}
	if _, err := w.submit(Submit{Rollback: true, Stepwise: true, Preempt: true, Revert: failed}); err != nil {
		t.Fatal(err)
	}
	w.play(t, "done")
	if d, _ := w.fsm.View().Deployment(held.ID); w.runs() != "v1" || d.Phase != starling.PhaseQueued {
		t.Errorf("machines run %s, and the passed deployment is %s: %s", w.runs(), d.Phase, d.Reason)
	}
}

// phaseAndPasser returns a deployment's phase, and which one has passed it.
func (w *wayBack) phaseAndPasser(id string) string {
	d := w.job(id)
	return strings.TrimSuffix(string(d.Phase)+" behind "+d.PassedBy, " behind ")
}

func TestWhatBecomesOfAPassedDeployment(t *testing.T) {
	const undoes, continues = "is cancelled if d3 succeeds", "continues afterwards"
	for name, c := range map[string]struct{ story, told, passed, afterwards string }{
		"a later release cancels it":  {"v1 v2:fetching v3:queued d3>d2", undoes, "queued behind d3", "cancelled behind d3"},
		"its build continues":         {"v1 v2:building v3:queued d3>d2", undoes, "building behind d3", "cancelled behind d3"},
		"its build ends in the queue": {"v1 v2:building v3:queued d3>d2 built=d2", undoes, "queued behind d3", "cancelled behind d3"},
		"a rollout is cancelled":      {"v1 v2:canary v3:queued d3>d2", "is cancelled and reverted", "cancelled behind d3", "cancelled behind d3"},
		"it follows a restart":        {"v1 v2:fetching restart:queued d3>d2", continues, "queued behind d3", "queued"},
	} {
		t.Run(name, func(t *testing.T) {
			w := playUnfinished(t, c.story)
			told := slices.DeleteFunc(w.eventsSince(0), func(e string) bool { return !strings.Contains(e, "d3 goes before d2 (frozen), which "+c.told) })
			wantEqual(t, "events, one for each deployment", len(told), 2)
			wantEqual(t, "passed", w.phaseAndPasser("d2"), c.passed)
			wantEqual(t, "machines run", w.runs(), "v1")
			wantEqual(t, "afterwards", w.play(t, "roll-out done").phaseAndPasser("d2"), c.afterwards)
			wantEqual(t, "cancelled as passed", w.job("d2").Cause == starling.CausePassed, c.told != continues)
		})
	}
}

func TestPassedDeploymentIsCancelledOnlyWhenTheUrgentOneSucceeds(t *testing.T) {
	w := playUnfinished(t, "v1:queued v2:queued")
	for _, c := range []struct{ then, want string }{{"", "queued"}, {"d2>d1 roll-out", "queued behind d2"}, {"done", "cancelled behind d2"}} {
		wantEqual(t, c.then, w.play(t, c.then).phaseAndPasser("d1"), c.want)
	}
}

func TestSuccessCancelsOnlyThePassedDeploymentsThatWouldUndoIt(t *testing.T) {
	for _, c := range []struct{ story, id, want string }{
		{"v1 v2:queued v3:queued d2>d3 roll-out done", "d3", "queued"},
		{"v1 v2:paused v3", "d2", "queued"},
		{"v1 stop v2:fetching start:queued d4>d3 roll-out done", "d3", "queued"},
		{"v1 v2:queued v3:queued d3>d2 cancel v4", "d2", "cancelled behind d4"},
		{"v1 v2:queued restart:queued v3:queued d4>d2 roll-out done", "d2", "queued behind d4"},
	} {
		wantEqual(t, c.story, playUnfinished(t, c.story).phaseAndPasser(c.id), c.want)
	}
	events := playUnfinished(t, "v1:queued v2:queued d1>d2").eventsSince(0)
	wantEqual(t, "a newer one", events[len(events)-1], "deployment.passed queued d1 goes before d2 (frozen), which continues afterwards")
}

func TestWhichDeploymentsCannotPassOrBePassed(t *testing.T) {
	w := playUnfinished(t, "v1 v2 restart:queued back:queued v3:queued v4:queued d6>d5 v3:queued v4:paused")
	w.changeWeb(func(a *starling.App) { a.Source, a.Build = buildable("web").Source, buildable("web").Build })
	w.queueBuild("build", 1)
	w.do(TypeAppApply, AppApply{App: starling.App{Name: "other"}})
	w.do(TypeSubmit, Submit{ID: "other", App: "other", Artifact: digestOf("v1")})
	for name, c := range map[string]struct {
		held, urgent string
		want         error
	}{
		"an order is held":         {"d3", "d7", starling.ErrConflict},
		"a rollback is held":       {"d4", "d7", starling.ErrConflict},
		"a build is held":          {"build", "d7", starling.ErrConflict},
		"a passed one is held":     {"d5", "d7", starling.ErrConflict},
		"an unknown one is held":   {"unknown", "d7", starling.ErrNotFound},
		"a paused one is urgent":   {"d7", "d8", starling.ErrConflict},
		"another app's is urgent":  {"d7", "other", starling.ErrConflict},
		"an unknown one is urgent": {"d7", "unknown", starling.ErrNotFound},
	} {
		wantError(t, name, w.attempt(TypePass, Pass{ID: c.held, Phase: starling.PhaseQueued, By: c.urgent}), c.want)
	}
}

func TestSubmissionPassesOnlyQueuedDeployments(t *testing.T) {
	w := playUnfinished(t, "v1 v2:fetching restart:queued v3:queued back:queued")
	w.do(TypeSubmit, Submit{ID: "push", App: "web", Artifact: digestOf("v4"), Supersede: true, PassQueue: true})
	for id, want := range map[string]string{"d2": "replicating", "d3": "queued", "d4": "queued behind push", "d5": "queued"} {
		wantEqual(t, id, w.phaseAndPasser(id), want)
	}
}

func TestPassedDeploymentKeepsItsApprovalsOnlyIfTheReleaseStays(t *testing.T) {
	for urgent, want := range map[string]int{"restart:queued": 1, "v3:queued": 0} {
		w := playUnfinished(t, "v1 two-approvers v2:awaiting")
		w.do(TypeApprove, w.approvalOfPlan("d2"))
		wantEqual(t, urgent, len(w.play(t, urgent+" d3>d2").job("d2").Approvals), want)
	}
}

func TestGoalAfterAFailedRolloutStaysUntilItsPassedDeploymentEnds(t *testing.T) {
	w := playUnfinished(t, "v1 v2? v3:fetching v4:queued d4>d3")
	wantEqual(t, "the goal when it is passed", w.runs(), "v3")
	wantEqual(t, "the goal when it ends", w.play(t, "cancel=d3").runs(), "v1")
}

func TestPassEndsWithTheUrgentDeployment(t *testing.T) {
	for then, want := range map[string]error{"": starling.ErrConflict, "d2>d1": starling.ErrConflict, "d2>d1 cancel": nil, "d2>d1 cancel archive=d2": nil} {
		w := playUnfinished(t, "v1:queued v2:queued "+then)
		wantEqual(t, then, w.fsm.View().MayEndPass(w.job("d1")), want == nil)
		wantError(t, then, w.attempt(TypePassEnd, PassEnd{ID: "d1"}), want)
	}
	wantError(t, "an unknown deployment", newDriver(t).attempt(TypePassEnd, PassEnd{ID: "d1"}), starling.ErrNotFound)
}
