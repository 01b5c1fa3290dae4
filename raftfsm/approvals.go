package raftfsm

import (
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func (t *tx) approve(p *Approve) (Result, error) {
	r, err := t.running(p.ID)
	if err != nil {
		return Result{}, err
	}
	d := *r.rec
	switch {
	case d.Phase != starling.PhaseAwaitingApproval:
		return Result{}, fmt.Errorf("%w: deployment %s is %s: there is nothing to approve", starling.ErrConflict, d.ID, d.Phase)
	case d.Paused:
		return Result{}, errPaused(&d)
	}
	detail := ""
	if !p.Plan.IsZero() || d.Spec.Deploy.Strategy.Approvers != nil && p.Emergency == "" {
		if err := t.samePlan(p, &d); err != nil {
			return Result{}, err
		}
		detail = "approved by plan " + p.Plan.String()
	}
	if p.Emergency = clip(p.Emergency, starling.MaxReasonBytes); p.Emergency != "" {
		detail = "EMERGENCY by " + t.actor + ": " + p.Emergency
	}
	if !t.countApproval(&d, p) {
		t.putDeployment(r, &d)
		return Result{Deployment: &d}, nil
	}
	g, err := t.goalOf(&d)
	if err != nil {
		return Result{}, err
	}
	if err := t.firstWave(&d, g); err != nil {
		return Result{}, err
	}
	d.Approval = &starling.Approval{By: t.actor, At: t.now, Plan: p.Plan, Emergency: p.Emergency}
	if err := t.become(&d, starling.PhaseRollingOut, detail); err != nil {
		return Result{}, err
	}
	t.putDeployment(r, &d)
	return Result{Deployment: &d}, nil
}

// samePlan refuses an approval if what its plan was made of has changed since. All else that
// a plan's hash covers is in the deployment's record, and does not change.
func (t *tx) samePlan(p *Approve, d *starling.Deployment) error {
	stale := &starling.StaleError{Field: "plan", Hint: "read the deployment's plan again and approve its hash"}
	var previous starling.Generation
	if rel := t.release(d.App); rel != nil {
		previous = rel.Generation
	}
	app := get[starling.App](t.reader, tableApps, byID, strKey(d.App))
	switch {
	case app == nil || app.rec.Revision != p.Revision:
		stale.Detail = fmt.Sprintf("the plan of deployment %s has changed: the spec of app %s was changed", d.ID, d.App)
	case previous != p.Previous:
		stale.Detail = fmt.Sprintf("the plan of deployment %s has changed: release %d of app %s is now current", d.ID, previous.Number(), d.App)
	default:
		return nil
	}
	return stale
}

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
	if t.meta.Level < levelAccess {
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
