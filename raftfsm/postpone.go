package raftfsm

import "github.com/starlingdeploy/starling/pkg/starling"

// A person's rollback cancels the app's unfinished deployments. An automatic one only postpones them, because their
// submitters have not changed their minds.

// outlasts reports whether a deployment is still wanted after a rollback. One that repeats the failed release is not.
func (r reader) outlasts(d, rollback *starling.Deployment) bool {
	if !rollback.IsAutomaticRollback() || d.Order != "" {
		return false
	}
	failed := r.deployment(rollback.Rollback.From.Deployment)
	return failed == nil || !Repeats(d, failed.rec)
}

// postpone returns a deployment that has its artifact to the queue. A build goes on. The caller stores d.
func (t *tx) postpone(d *starling.Deployment, why string) error {
	if d.Phase == starling.PhaseQueued || d.Artifact.IsZero() {
		return nil
	}
	regions := make([]starling.Placing, len(d.Regions))
	for i, p := range d.Regions {
		regions[i].Name = p.Name
	}
	d.Generation, d.Regions, d.Machines = starling.Generation{}, regions, starling.Counts{}
	d.Approvals = nil // they were given for a plan that replaced another release
	if h := d.Hold; h != nil {
		d.Hold = &starling.Hold{Index: h.Index, By: h.By, At: h.At}
	}
	return t.become(d, starling.PhaseQueued, why)
}

func followsRollback(id string) string { return "it follows automatic rollback " + id }

// replicateOrPostpone starts replicating a deployment whose build has ended, or queues it behind an urgent
// deployment or an automatic rollback. The caller stores d.
func (t *tx) replicateOrPostpone(d *starling.Deployment) error {
	if d.PassedBy != "" {
		return t.postpone(d, "it follows urgent deployment "+d.PassedBy)
	}
	for r := range scan[starling.Deployment](t.reader, tableDeployments, byLane, newKey().str(LaneOf(d)).byte(laneUnderWay)) {
		if r.rec.IsAutomaticRollback() {
			return t.postpone(d, followsRollback(r.rec.ID))
		}
	}
	return t.replicate(d)
}
