package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/rollout/rollbackdiff"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// submitRollback submits a rollback, which starts at once unless its release must be built again.
func (s *Service) submitRollback(ctx context.Context, actor string, sub raftfsm.Submit, secrets starling.RollbackSecrets) (*starling.Deployment, bool, error) {
	v, to := s.replica.View(), sub.RollbackTo
	warnings, replaced, err := s.prepareRollback(ctx, v, &sub, secrets)
	if err != nil {
		return nil, false, err
	}
	if len(replaced) > 0 && secrets == "" {
		return nil, false, errChooseSecrets(replaced)
	}
	if _, retried := v.Submitted(sub.App, sub.IdempotencyKey); !retried || sub.IdempotencyKey == "" {
		warnings = append(warnings, furtherBackWarnings(v, sub.App, to)...)
	}
	if sub.BuildAgain != nil {
		d, created, err := s.queueRollback(ctx, actor, sub, warnings)
		return s.withRestoredState(v, d), created, err
	}
	sub.Preempt = true
	d, created, err := s.ask(ctx, actor, sub)
	if _, advised := errors.AsType[*starling.Advised](err); errors.Is(err, starling.ErrConflict) && !advised {
		if other, ok := s.replica.View().UnderWay(sub.App); ok {
			err = starling.Advise(err, "deployment %[1]s is still in progress: starling cancel %[1]s", other.ID)
		}
	}
	return s.withRestoredState(v, withWarnings(d, warnings)), created, err
}

// prepareRollback skips reverted releases, checks a rollback's secrets and files, and sets sub.BuildAgain if the files are gone.
// replaced names the secrets whose replaced values would return.
func (s *Service) prepareRollback(ctx context.Context, v raftfsm.View, sub *raftfsm.Submit, secrets starling.RollbackSecrets) (warnings, replaced []string, err error) {
	if err := secrets.Validate(); err != nil {
		return nil, nil, err
	}
	if err := v.SkipReverted(sub, func(id string) (*starling.Deployment, bool) { return s.replica.FindDeployment(v, id) }); err != nil {
		return nil, nil, err
	}
	if err := s.checkRollback(v, sub); err != nil {
		return nil, nil, err
	}
	if warnings, err = s.checkRollbackFiles(ctx, v, sub); err != nil {
		return nil, nil, err
	}
	earlier, replaced := s.earlierSecrets(v, sub)
	return append(warnings, earlierSecretWarnings(sub.App, earlier)...), replaced, nil
}

// checkRollback refuses a rollback that would run a pre hook on a worker although its secrets are unreadable. One without
// such a hook is tried, because machines may still hold the secrets. The state machine reports all other errors.
func (s *Service) checkRollback(v raftfsm.View, sub *raftfsm.Submit) error {
	spec, ok := v.RollbackSpec(sub)
	if _, retried := v.Submitted(sub.App, sub.IdempotencyKey); !ok || retried && sub.IdempotencyKey != "" {
		return nil
	}
	hooks := []*starling.OnceHooks{spec.Hooks.Deployment, spec.Hooks.Region}
	if !slices.ContainsFunc(hooks, func(h *starling.OnceHooks) bool { return h != nil && len(h.Pre) > 0 }) {
		return nil
	}
	forHooks := map[string]uint64{}
	for _, secret := range v.Secrets(sub.App) {
		if slices.ContainsFunc(hooks, func(h *starling.OnceHooks) bool { return h != nil && slices.Contains(h.Secrets, secret.Name) }) {
			forHooks[secret.Name] = secret.Version
		}
	}
	for _, versions := range []map[string]uint64{spec.SecretVersions, forHooks} {
		if _, err := s.cfg.Secrets.Open(&rpc.SecretVersions{App: sub.App, Versions: versions}); err != nil {
			return starling.Advise(fmt.Errorf("%w: the rollback was not started, and no hook has run: %v", starling.ErrConflict, err),
				"to run that release with the current secrets, deploy its artifact: `starling app releases %s` lists it", sub.App)
		}
	}
	return nil
}

// queueRollback is for a release that must be built. It queues a rollback to the
// same release and then cancels the earlier deployments one by one.
func (s *Service) queueRollback(ctx context.Context, actor string, sub raftfsm.Submit, warnings []string) (*starling.Deployment, bool, error) {
	v := s.replica.View()
	if _, retried := v.Submitted(sub.App, sub.IdempotencyKey); sub.RollbackTo == 0 && (!retried || sub.IdempotencyKey == "") {
		rel, err := v.RollbackTarget(sub.App)
		if err != nil {
			return nil, false, err
		}
		sub.RollbackTo = rel.Generation.Sequence
	}
	d, created, err := s.ask(ctx, actor, sub)
	if err != nil || d.Phase.Terminal() {
		return d, created, err
	}
	out := *d
	out.Warnings = warnings
	for _, old := range slices.Backward(v.ActiveOf(sub.App)) { // the queue first, so that none of it starts
		if old.ID == d.ID || old.CreatedAt.After(d.CreatedAt) {
			continue
		}
		finish := s.ending(actor, old.ID, starling.ActionCancel, "")
		finish.Cause, finish.Reason = starling.CausePreempted, raftfsm.CancelledByRollback(d.ID)
		switch _, err := s.replica.Propose(ctx, actor, raftfsm.TypeFinish, finish); {
		case errors.Is(err, starling.ErrConflict): // it has ended meanwhile
		case err != nil:
			return nil, false, fmt.Errorf("rollback %s is queued, but cancelling %s failed: %w", d.ID, old.ID, err)
		case len(out.Warnings) <= starling.MaxCancelledListed:
			out.Warnings = append(out.Warnings, "cancelled deployment "+old.ID)
		}
	}
	return &out, created, nil
}

// RollbackPlan implements httpapi.Deploy. It changes nothing, and fails if the release or its files are missing.
func (s *Service) RollbackPlan(ctx context.Context, app string, o starling.RollbackOptions) (*starling.RollbackPlan, error) {
	v, sub := s.replica.View(), s.rollbackSubmission(app, o)
	warnings, replaced, err := s.prepareRollback(ctx, v, &sub, o.Secrets)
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
		Changes: rollbackdiff.Settings(from, d), Secrets: rollbackdiff.Secrets(from, d), ReplacedSecrets: replaced,
	}
	state, rejected := s.restoredState(v, d)
	p.RestoredState, p.Warnings = state, slices.Concat(p.Warnings, furtherBackWarnings(v, app, o.To), rejected)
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
