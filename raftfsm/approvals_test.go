package raftfsm

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// approvalOfPlan returns an approval of the plan of a deployment as it is now.
func (w *wayBack) approvalOfPlan(id string) Approve {
	p := Approve{ID: id, Plan: digestOf("plan"), Revision: w.web().Revision}
	if rel, ok := w.fsm.View().Release("web"); ok {
		p.Previous = rel.Generation
	}
	return p
}

func TestDeploymentRollsOutWithItsLastApprover(t *testing.T) {
	for _, story := range []string{"v1:queued cancel two-approvers v2:awaiting", "v1 two-approvers v2:awaiting"} {
		w := playUnfinished(t, story)
		p := w.approvalOfPlan("d2")
		w.do(TypeApprove, p)
		w.do(TypeApprove, p)
		wantEqual(t, "approvers", w.job("d2").ApprovedBy(), []string{"ann"})
		wantEqual(t, "phase", w.job("d2").Phase, starling.PhaseAwaitingApproval)

		second, before := w.cmd(TypeApprove, p), w.index
		second.Actor = "bob"
		w.must(second)
		wantEqual(t, "approval", w.job("d2").Approval, &starling.Approval{By: "bob", At: w.clock, Plan: p.Plan})
		wantEqual(t, "event", w.eventsSince(before)[1], "deployment.phase rolling_out approved by plan "+p.Plan.String())
	}
}

func TestEmergencyNeedsNoPlanAndNoOtherApprover(t *testing.T) {
	w := playUnfinished(t, "two-approvers v1:awaiting")
	before := w.index
	w.do(TypeApprove, Approve{ID: "d1", Emergency: "outage"})
	wantEqual(t, "event", w.eventsSince(before)[1], "deployment.phase rolling_out EMERGENCY by ann: outage")
}

func TestApprovalOfAnOutdatedPlanIsRefused(t *testing.T) {
	w := playUnfinished(t, "v1 two-approvers v2:awaiting")
	wantError(t, "an unknown deployment", w.attempt(TypeApprove, Approve{ID: "unknown"}), starling.ErrNotFound)
	wantStale := func(p Approve, why string) {
		t.Helper()
		err := w.attempt(TypeApprove, p)
		if stale, ok := errors.AsType[*starling.StaleError](err); !ok || !strings.Contains(stale.Detail, why) {
			t.Errorf("%+v: got %v, want %q", p, err, why)
		}
	}
	p := w.approvalOfPlan("d2")
	wantStale(Approve{ID: "d2"}, "the spec of app web was changed")
	wantStale(Approve{ID: "d2", Plan: p.Plan, Revision: p.Revision, Emergency: "outage"}, "release 1 of app web is now current")
	for _, change := range []string{"run=b", "app-unknown"} {
		w.play(t, change)
		wantStale(p, "the spec of app web was changed")
	}
}

func TestChangeOfApprovalIsAnEventFromLevel4(t *testing.T) {
	for level, want := range map[int]bool{3: false, 4: true} {
		w := newStoredWayBack(t, level)
		w.apply(func(d *starling.DeploySpec) { d.Strategy.Approval = true })
		wantEqual(t, fmt.Sprint("level ", level), slices.Contains(w.eventsSince(0), "app.approval_changed from no approval to one approval"), want)
	}
}
