package deploy

import (
	"context"
	"fmt"

	"github.com/starlingdeploy/starling/internal/rollbackdiff"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// RollbackPlan implements httpapi.Deploy. It changes nothing, and fails if the release or its files are missing.
func (s *Service) RollbackPlan(ctx context.Context, app string, o starling.RollbackOptions) (*starling.RollbackPlan, error) {
	v, sub := s.replica.View(), s.rollbackSubmission(app, o)
	warnings, err := s.prepareRollback(ctx, v, &sub)
	if err != nil {
		return nil, err
	}
	d, err := v.PlanRollback(&sub)
	if err != nil {
		return nil, err
	}
	from := s.replacedBy(v, d)
	p := &starling.RollbackPlan{
		App: app, From: d.Rollback.From, To: d.Rollback.To, SkippedHooks: d.SkippedHooks, Warnings: warnings,
		Changes: rollbackdiff.Settings(from, d), Secrets: rollbackdiff.Secrets(from, d),
	}
	p.Warnings = append(p.Warnings, furtherBackWarnings(v, app, o.To)...)
	if !o.AtOnce {
		p.MaxUnavailable, p.DeregisterDelay = d.Spec.Deploy.Strategy.MaxUnavailable, d.Spec.Deploy.DeregisterDelay
	}
	active := v.ActiveOf(app)
	for _, other := range active[:min(len(active), starling.MaxCancelledListed)] {
		p.Cancels = append(p.Cancels, other.ID)
	}
	return p, nil
}

// furtherBackWarnings warns if the release that a rollback replaces is itself being restored, or was restored by a revert.
func furtherBackWarnings(v raftfsm.View, app string, to uint64) []string {
	g, ok := v.Goal(app)
	if !ok || to != 0 {
		return nil
	}
	switch d, active := v.UnderWay(app); {
	case active && d.RollbackOf != "" && v.ActivatedDeployment(app) == d.ID:
		return []string{fmt.Sprintf("rollback %s has not finished. This one goes further back, and is compared with the release that it restores", d.ID)}
	case g.IsRevert():
		return []string{"the last deployment was already reverted. This rollback goes further back"}
	}
	return nil
}

// replacedBy returns the deployment that a rollback replaces. If its record was pruned, only the release's settings are set.
func (s *Service) replacedBy(v raftfsm.View, rollback *starling.Deployment) *starling.Deployment {
	if d, ok := s.replica.FindDeployment(v, rollback.Rollback.From.Deployment); ok {
		return d
	}
	pruned := new(starling.Deployment)
	if rel, ok := v.Release(rollback.App); ok {
		pruned.Spec.Deploy = rel.Deploy
	}
	return pruned
}
