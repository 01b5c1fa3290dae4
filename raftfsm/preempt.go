package raftfsm

import (
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// TypeHookDrop names the command HookDrop.
const TypeHookDrop Type = "hook.drop"

// HookDrop abandons a rollback's hook in an unreachable region, so that the rollback can end and
// the region's machines switch when they return. Result: Deployment.
type HookDrop struct {
	ID   string `json:"id"`
	Hook string `json:"hook"`
}

// preempt cancels or postpones the app's unfinished deployments, and starts the rollback or stop d, which is stored as queued.
// A rollback skips the gate and staging: each machine switches as soon as it holds the release.
func (t *tx) preempt(d *starling.Deployment, cause starling.Cause) (*starling.Deployment, error) {
	next, reason := *d, "cancelled by stop "+d.ID
	var summary starling.RollbackSummary
	if d.Rollback != nil {
		summary, next.Rollback, reason = *d.Rollback, &summary, CancelledByRollback(d.ID)
	}
	if a := get[starling.Artifact](t.reader, tableArtifacts, byID, digKey(d.Artifact)); a != nil {
		next.Bytes.Artifact = a.rec.Bytes
	}
	if err := t.replicate(&next); err != nil {
		return nil, err
	}
	for _, r := range t.unfinished(d.App) {
		if r.rec.ID == d.ID {
			continue
		}
		old := *r.rec
		if t.outlasts(&old, d) {
			if err := t.postpone(&old, followsRollback(d.ID)); err != nil {
				return nil, err
			}
			t.putDeployment(r, &old)
			continue
		}
		old.Cause = cause
		if err := t.become(&old, starling.PhaseCancelled, reason); err != nil {
			return nil, err
		}
		if !old.Generation.IsZero() {
			old.Fence.Generation, old.Fence.Goal = old.Generation, next.Generation
		}
		t.putDeployment(r, &old)
		if len(summary.Cancelled) < starling.MaxCancelledListed {
			summary.Cancelled = append(summary.Cancelled, old.ID)
		}
	}
	if d.Rollback != nil {
		if err := t.skipStaging(&next); err != nil {
			return nil, err
		}
	}
	t.putDeployment(t.deployment(d.ID), &next)
	return &next, nil
}

// keepRollback records the release of a rollback that is switching machines, before a stop cancels it. Otherwise the
// app would start again with the bad release.
func (t *tx) keepRollback(app string) {
	r := t.firstInLane(app, laneUnderWay)
	if r == nil || r.rec.RollbackOf == "" || !activated(r.rec) {
		return
	}
	if g, err := t.goalOf(r.rec); err == nil {
		t.addRelease(r.rec, g.rec, nil, t.preemptedTrial(r.rec))
	}
}

// skipStaging moves a replicating deployment to its approval or its first wave.
func (t *tx) skipStaging(d *starling.Deployment) error {
	if err := t.become(d, starling.PhaseStaging, ""); err != nil {
		return err
	}
	if d.Spec.Deploy.Strategy.Approval {
		return t.become(d, starling.PhaseAwaitingApproval, "")
	}
	g, err := t.goalOf(d)
	if err != nil {
		return err
	}
	if err := t.firstWave(d, g); err != nil {
		return err
	}
	return t.become(d, starling.PhaseRollingOut, "")
}

// CancelledByRollback is the reason recorded in the deployments that a rollback cancels.
func CancelledByRollback(id string) string { return "cancelled by rollback " + id }

func (r reader) unfinished(app string) []*row[starling.Deployment] {
	return collect(scan[starling.Deployment](r, tableDeployments, byLane, newKey().str(app)))
}

// ActiveOf lists the deployments of an app homed here that have not ended, the one in progress first.
func (v View) ActiveOf(app string) []*starling.Deployment {
	var out []*starling.Deployment
	for _, r := range v.unfinished(app) {
		out = append(out, r.rec)
	}
	return out
}

// RollbackTarget returns the release that a rollback without a release number would restore now.
func (v View) RollbackTarget(app string) (*starling.Release, error) {
	g := v.activatedGoal(app)
	if failed := v.failedRollback(g); failed != nil {
		if rel := v.releaseOf(app, failed.RollbackOf); rel != nil {
			return rel, nil
		}
	}
	return v.releaseBefore(app, g, true)
}

// failedRollback returns the deployment of g if it is a rollback that failed without a revert. Machines
// may still run what it was to replace, so the next rollback repeats it. g may be nil.
func (r reader) failedRollback(g *starling.Goal) *starling.Deployment {
	if g == nil {
		return nil
	}
	if d := r.deployment(g.Deployment); d != nil && d.rec.RollbackOf != "" && d.rec.Phase == starling.PhaseFailed {
		return d.rec
	}
	return nil
}

// activatedGoal returns the last goal that let machines switch, nil if there is none. A goal that
// has been replaced is rebuilt from its deployment or release, without its roll-out state.
func (v View) activatedGoal(app string) *starling.Goal {
	g, ok := v.Goal(app)
	if !ok {
		return nil
	}
	if d := v.deployment(g.Deployment); g.Stage.AtLeast(starling.StageActivate) && (len(g.Held) == 0 || d == nil || activated(d.rec)) {
		return g
	}
	var last *starling.Deployment // the newest before g that switched machines or was reverted
	for row := range scan[starling.Deployment](v.reader, tableDeployments, byApp, newKey().str(app)) {
		d := row.rec
		if d.Generation.IsZero() || d.Generation.Compare(g.Generation) >= 0 || v.outlived(app, d.CreatedAt) {
			continue
		}
		if g.FollowsRelease && d.Generation.Epoch < g.Generation.Epoch && v.meta.Level >= levelConvergence {
			continue // it is no newer than the release, or a takeover has discarded it
		}
		if (activated(d) || !d.RevertedTo.IsZero()) && (last == nil || d.Generation.Compare(last.Generation) > 0) {
			last = d
		}
	}
	rel := v.release(app)
	if last != nil && last.RevertedTo.IsZero() && (rel == nil || last.Generation.Compare(rel.Generation) >= 0) {
		return &starling.Goal{Generation: last.Generation, Deployment: last.ID, Artifact: last.Artifact, Deploy: last.Spec.Deploy}
	}
	if rel != nil {
		return &starling.Goal{Generation: rel.Generation, Deployment: rel.Deployment, Artifact: rel.Artifact, Deploy: rel.Deploy}
	}
	return nil
}

// activated reports whether machines of at least one region could switch to a deployment: its first wave has begun,
// and no pre hook on a worker holds that region.
func activated(d *starling.Deployment) bool {
	if d.Phase == starling.PhaseSucceeded {
		return true
	}
	blocked := false
	for _, h := range d.Hooks {
		switch {
		case h.Post:
		case h.State != starling.HookDone:
			blocked = true
		case h.Scope == starling.HookRegion:
			return true
		}
	}
	return !blocked && !d.WaveAt.IsZero()
}

// planPreemption sets the targets and the summary of a preempting rollback to rel. Targets that only
// a cancelled deployment brought are dropped with it.
func (t *tx) planPreemption(d *starling.Deployment, rel *starling.Release) {
	d.Spec.Deploy.Targets = t.targetsBeforeStop(d.App)
	if newest := t.release(d.App); newest != nil {
		d.Spec.Deploy.KeepProcessTargets(&newest.Deploy)
	}
	d.Rollback = &starling.RollbackSummary{To: planRelease(rel)}
	g := (View{reader: t.reader, meta: t.meta}).activatedGoal(d.App)
	if g == nil {
		return
	}
	if from := t.releaseOf(d.App, g.Deployment); from != nil {
		d.Rollback.From = planRelease(from)
		return
	}
	d.Rollback.From = starling.PlanRelease{Artifact: g.Artifact, Generation: g.Generation, Deployment: g.Deployment}
	from := t.deployment(g.Deployment)
	if from != nil {
		d.Rollback.From.SHA = from.rec.SHA
	}
	if failed := t.failedRollback(g); failed != nil && failed.Rollback != nil {
		d.Rollback.From = failed.Rollback.From
	}
	if !g.Stopped() && (from == nil || from.rec.Phase == starling.PhaseFailed || from.rec.RollbackOf != "") {
		d.Spec.Deploy.Targets = g.Deploy.Targets
		d.Spec.Deploy.KeepProcessTargets(&g.Deploy)
	}
}

func planRelease(r *starling.Release) starling.PlanRelease {
	return starling.PlanRelease{Artifact: r.Artifact, Generation: r.Generation, SHA: r.SHA, Deployment: r.Deployment}
}

// HookDroppable reports whether HookDrop accepts a hook: a rollback's region hook whose turn has come.
func HookDroppable(d *starling.Deployment, h *starling.HookRun) bool {
	return d.RollbackOf != "" && !d.Paused && h.Scope == starling.HookRegion && (h.State == starling.HookRunning || HookReady(d, h))
}

func (t *tx) hookDrop(p *HookDrop) (Result, error) {
	r, d, h, err := t.hook(p.ID, p.Hook)
	if err != nil {
		return Result{}, err
	}
	if !HookDroppable(d, h) {
		return Result{}, fmt.Errorf("%w: hook %s of deployment %s is %s and cannot be dropped", starling.ErrConflict, p.Hook, d.ID, h.State)
	}
	g, err := t.goalOf(d)
	if err != nil {
		return Result{}, err
	}
	h.State, h.Lease = starling.HookDropped, 0
	if i := slices.Index(g.rec.Held, h.Region); i >= 0 {
		t.changeGoal(g, func(g *starling.Goal) { g.Held = slices.Concat(g.Held[:i], g.Held[i+1:]) })
	}
	t.putDeployment(r, d)
	t.emitFor(starling.EventDeploymentHook, d, p.Hook+" dropped: its region is unreachable")
	return Result{Deployment: d}, nil
}

// ownRegions returns those of names that d affects.
func ownRegions(d *starling.Deployment, names []string) []string {
	var out []string
	for _, p := range d.AffectedRegions() {
		if slices.Contains(names, p.Name) {
			out = append(out, p.Name)
		}
	}
	return out
}
