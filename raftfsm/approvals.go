package raftfsm

import (
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// countApproval adds an approval to d, and reports whether d may roll out. Each approver counts once, and approvals of
// a different plan are dropped.
func (t *tx) countApproval(d *starling.Deployment, p *Approve) bool {
	want := d.Spec.Deploy.Strategy.Approvers
	switch {
	case p.Emergency != "":
		t.emitFor(starling.EventDeploymentEmergency, d, p.Emergency)
		return true
	case want == nil:
		return true
	}
	d.Approvals = slices.DeleteFunc(slices.Clone(d.Approvals), func(a starling.Approval) bool { return a.Plan != p.Plan })
	if !slices.Contains(d.ApprovedBy(), t.actor) {
		d.Approvals = append(d.Approvals, starling.Approval{By: t.actor, At: t.now, Plan: p.Plan})
		t.emitFor(starling.EventDeploymentApproved, d, fmt.Sprintf("%d of %d, plan %s", len(d.Approvals), want.Count, p.Plan))
	}
	return len(d.Approvals) >= want.Count
}

// respecified emits an event if an app's approval policy has changed. If its spec has changed, it clears the approvals
// of the deployment that awaits approval.
func (t *tx) respecified(old, now *starling.App) {
	if t.meta.Level < LevelAccess {
		return
	}
	if was, is := &old.Deploy.Strategy, &now.Deploy.Strategy; !was.SameApproval(is) {
		detail := clip("from "+was.ApprovalText()+" to "+is.ApprovalText(), starling.MaxReasonBytes)
		t.emit(starling.Event{Type: starling.EventAppApproval, App: now.Name, Detail: detail})
	}
	r := t.firstInLane(now.Name, laneUnderWay)
	if r != nil && r.rec.Phase == starling.PhaseAwaitingApproval && len(r.rec.Approvals) > 0 && old.SpecDigest() != now.SpecDigest() {
		d := *r.rec
		d.Approvals = nil
		t.putDeployment(r, &d)
		t.emitFor(starling.EventDeploymentUnapproved, &d, "")
	}
}
