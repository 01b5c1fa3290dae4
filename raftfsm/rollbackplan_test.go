package raftfsm

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestRollbackPlanIsThatOfAPreemptingRollback(t *testing.T) {
	w := playUnfinished(t, "run=a v1 run=b v2 run=c v3:canary")
	v, p := w.fsm.View(), Submit{App: "web", Rollback: true}
	plan, err := v.PlanRollback(&p)
	if err != nil {
		t.Fatal(err)
	}
	wantEqual(t, "the request afterwards", p, Submit{App: "web", Rollback: true})
	wantEqual(t, "artifact", plan.Artifact, digestOf("v2"))
	wantEqual(t, "from and to", [2]string{plan.Rollback.From.Deployment, plan.Rollback.To.Deployment}, [2]string{"d3", "d2"})
	spec, ok := v.RollbackSpec(&p)
	wantEqual(t, "has a spec", ok, true)
	wantEqual(t, "command", spec.Run, []string{"b"})
	wantEqual(t, "spec", spec, w.play(t, "now").job("d4").Spec.Deploy)
}

func TestRefusedRollbackHasNoPlan(t *testing.T) {
	v := playUnfinished(t, "v1").fsm.View()
	for app, want := range map[string]error{"web": starling.ErrConflict, "other": starling.ErrNotFound} {
		p := &Submit{App: app, Rollback: true}
		_, err := v.PlanRollback(p)
		wantError(t, app, err, want)
		_, ok := v.RollbackSpec(p)
		wantEqual(t, app+" has a spec", ok, false)
	}
}
