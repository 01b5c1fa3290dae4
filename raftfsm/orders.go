package raftfsm

import (
	"fmt"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// submitOrder makes d restart, stop, start or delete the app. It uses the waves of the app's current spec, but ignores
// freezes and metrics, because it deploys nothing new. Only a stop can need approval.
func (t *tx) submitOrder(d *starling.Deployment, p *Submit) error {
	d.Order, d.AllowEmpty = p.Order, stopsApp(p.Order)
	s := &d.Spec.Deploy.Strategy
	s.Freeze, s.Metrics, s.Traffic = nil, nil, nil
	if d.Order != starling.OrderStop || s.Approvers == nil || !s.Approvers.Stop {
		s.Approval, s.Approvers = false, nil
	}
	if p.AtOnce {
		s.Waves, s.Regions, s.Bake, s.MinHealthyTime = []string{"100%"}, nil, 0, 0
	}
	if stopsApp(d.Order) { // machines need no artifact to stop an app
		d.Priority, s.Gate = starling.MaxPriority, starling.GateEach
	}
	switch d.Order {
	case starling.OrderStop: // what waits in the queue would start the app again
		if p.Preempt {
			t.keepRollback(d.App)
		}
		if err := t.supersede(d); err != nil {
			return err
		}
	case starling.OrderStart, starling.OrderRestart:
		t.retryMissedHooks(d.App)
	case starling.OrderDelete:
		if stops, err := t.submitDelete(d, p); err != nil || !stops {
			return err
		}
	}
	return t.takeOrdered(d)
}

// takeOrdered copies into d the release that its order applies to. It runs again when d starts, because an earlier
// deployment may have made a new release by then.
func (t *tx) takeOrdered(d *starling.Deployment) error {
	rel, err := t.ordered(d)
	if err != nil {
		return err
	}
	d.SHA, d.Artifact, d.Repeats, d.Promotion = rel.SHA, rel.Artifact, rel.Deployment, rel.Promotion
	if a := get[starling.Artifact](t.reader, tableArtifacts, byID, digKey(rel.Artifact)); a != nil {
		d.Sandboxed = a.rec.Sandboxed
	}
	strategy, deadline := d.Spec.Deploy.Strategy, d.Spec.Deploy.Deadline
	d.Spec.Deploy = rel.Deploy.WithAvailabilityOf(&d.Spec.Deploy)
	d.Spec.Deploy.Strategy, d.Spec.Deploy.Deadline = strategy, deadline
	switch d.Order {
	case starling.OrderStop, starling.OrderDelete:
		d.Spec.Deploy.Targets = starling.StoppedTargets
	case starling.OrderStart:
		d.Spec.Deploy.Targets = t.targetsBeforeStop(d.App)
	}
	return t.giveSecrets(d)
}

// ordered returns the release that d's order applies to, or an error if the app's state does not allow the order.
func (t *tx) ordered(d *starling.Deployment) (*starling.Release, error) {
	busy := t.firstInLane(d.App, laneUnderWay) != nil // if so, the app's state is checked when d starts
	g := get[starling.Goal](t.reader, tableGoals, byID, strKey(d.App))
	rel := t.release(d.App)
	switch {
	case g == nil || !busy && g.rec.Artifact.IsZero():
		return nil, fmt.Errorf("%w: app %s runs nowhere: there is nothing to %s", starling.ErrConflict, d.App, d.Order)
	case busy:
	case d.Order == starling.OrderStart && !g.rec.Stopped() && len(g.rec.Held) > 0:
		return nil, fmt.Errorf("%w: app %s is not stopped: restart it to try the hooks of its held regions again", starling.ErrConflict, d.App)
	case d.Order == starling.OrderStart && !g.rec.Stopped():
		return nil, fmt.Errorf("%w: app %s is not stopped", starling.ErrConflict, d.App)
	case d.Order == starling.OrderStop && g.rec.Stopped() && (activatedStop(g.rec) || t.meta.Level < levelConvergence):
		return nil, fmt.Errorf("%w: app %s is stopped already", starling.ErrConflict, d.App)
	case d.Order == starling.OrderRestart && g.rec.Stopped():
		return nil, fmt.Errorf("%w: app %s is stopped: start it", starling.ErrConflict, d.App)
	case d.Order == starling.OrderRestart && (rel == nil || rel.Artifact != g.rec.Artifact):
		return nil, fmt.Errorf("%w: deployment %s of app %s has failed and was left as it is: deploy or roll back first", starling.ErrConflict, g.rec.Deployment, d.App)
	}
	if rel != nil {
		return rel, nil
	}
	// No deployment has ever succeeded. To stop the app, what was tried last will do.
	last := t.deployment(g.rec.Deployment)
	if last == nil || last.rec.Artifact.IsZero() || !stopsApp(d.Order) {
		return nil, fmt.Errorf("%w: app %s has no release to %s", starling.ErrConflict, d.App, d.Order)
	}
	return &starling.Release{SHA: last.rec.SHA, Artifact: last.rec.Artifact, Deployment: last.rec.ID, Deploy: last.rec.Spec.Deploy}, nil
}

// targetsBeforeStop returns the targets of the app's newest release that is not a stop, or else those of its spec.
func (t *tx) targetsBeforeStop(name string) string {
	for r := range scanBack[starling.Release](t.reader, tableReleases, byID, strKey(name)) {
		if r.rec.Deploy.Targets != starling.StoppedTargets {
			return r.rec.Deploy.Targets
		}
	}
	if a := get[starling.App](t.reader, tableApps, byID, strKey(name)); a != nil {
		return a.rec.Deploy.Targets
	}
	return starling.StoppedTargets
}

// stopsUnreleased reports whether d is a stop that cancelled the app's first deployment. It makes no release, because
// `app start` would then run an artifact without its approval and hooks.
func (t *tx) stopsUnreleased(d *starling.Deployment) bool {
	if t.meta.Level < levelConvergence || d.Order != starling.OrderStop || t.release(d.App) != nil {
		return false
	}
	first := t.deployment(d.Repeats)
	return first == nil || first.rec.Phase == starling.PhaseCancelled
}

// stopsApp reports whether an order leaves an app on no machine.
func stopsApp(o starling.Order) bool { return o == starling.OrderStop || o == starling.OrderDelete }
