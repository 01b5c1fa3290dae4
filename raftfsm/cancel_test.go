package raftfsm

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestCancelRevertsWithoutAutoRevert(t *testing.T) {
	for story, want := range map[string]string{
		"v1 v2:canary cancel":           "v1",
		"v1 v2:canary abort":            "v1",
		"v1 no-revert v2:canary cancel": "v1",
		"v1 no-revert v2:canary abort":  "v2",
	} {
		if got := playUnfinished(t, story).runs(); got != want {
			t.Errorf("%s: machines run %s, want %s", story, got, want)
		}
	}
}

func TestCancelRevertsACanaryWithoutApproval(t *testing.T) {
	w := playUnfinished(t, "v1 v2 no-revert v3:canary")
	w.apply(func(d *starling.DeploySpec) {
		d.Strategy.Approval, d.Strategy.Approvers = true, &starling.Approvers{Count: 1}
	})
	w.play(t, "cancel")
	if g, _ := w.fsm.View().Goal("web"); w.runs() != "v2" || g.Cutoff != starling.CutoffAll || !g.Stage.AtLeast(starling.StageActivate) {
		t.Errorf("machines run %s by %+v, want v2 at once", w.runs(), g)
	}
}
