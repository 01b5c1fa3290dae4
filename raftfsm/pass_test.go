package raftfsm

import (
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
