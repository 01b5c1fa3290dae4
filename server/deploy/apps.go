package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
	"github.com/starlingdeploy/starling/server/raft/archive"
	"github.com/starlingdeploy/starling/server/raft/raftnode"
)

const artifactWait = 5 * time.Second // that a submission waits for its artifact to be mirrored

// ApplyApp implements httpapi.Deploy. An app without a home keeps the one it has, and a
// new one gets this region.
func (s *Service) ApplyApp(ctx context.Context, actor string, app starling.App, ifRevision *uint64) (*starling.App, error) {
	return s.cfg.Secrets.ApplySealed(ctx, actor, app, func(app starling.App) (*starling.App, error) {
		return s.applyApp(ctx, actor, app, ifRevision)
	})
}

func (s *Service) applyApp(ctx context.Context, actor string, app starling.App, ifRevision *uint64) (*starling.App, error) {
	if app.Home == "" {
		app.Home = s.replica.Region
		if old, ok := s.replica.App(app.Name); ok {
			app.Home = old.Home
		}
	}
	if err := s.checkSpec(ctx, &app); err != nil {
		return nil, err
	}
	var stored *starling.DeploySpec
	app.Deploy.RecordedDefaults = s.newAppDefaults()
	if old, ok := s.replica.App(app.Name); ok {
		stored, app.Deploy.RecordedDefaults = &old.Deploy, old.Deploy.RecordedDefaults
	}
	app.Deploy.MarkDollarEscapes(stored)
	app.ID = ""
	apply := raftfsm.AppApply{App: app, IfRevision: ifRevision}
	if stored == nil {
		return s.create(ctx, actor, apply)
	}
	return s.store(ctx, actor, apply)
}

func (s *Service) store(ctx context.Context, actor string, apply raftfsm.AppApply) (*starling.App, error) {
	res, err := s.replica.Propose(ctx, actor, raftfsm.TypeAppApply, apply)
	if apply.App.Deploy.DollarEscapes && errors.Is(err, raftnode.ErrServerTooOld) { // ArgumentWarnings explains the unmarked spec
		apply.App.Deploy.DollarEscapes = false
		res, err = s.replica.Propose(ctx, actor, raftfsm.TypeAppApply, apply)
	}
	if err != nil {
		return nil, err
	}
	return res.App, nil
}

func (s *Service) CheckApp(ctx context.Context, app starling.App) error {
	if err := s.checkSpec(ctx, &app); err != nil {
		return err
	}
	return s.replica.View().MayApply(app)
}

// checkSpec refuses what the state machine does not look at.
func (s *Service) checkSpec(ctx context.Context, app *starling.App) error {
	if err := cmp.Or(control.CheckZones(app.Deploy.Strategy.Freeze), s.checkRoom(app.Name)); err != nil {
		return err
	}
	if err := s.checkFamily(ctx, app); err != nil {
		return err
	}
	if err := s.checkWaveCounts(ctx, app); err != nil {
		return err
	}
	if app.Deploy.Upgrade {
		if err := s.replica.AllRegionsAt(ctx, raftfsm.LevelUpgrade, app.Name); err != nil {
			return fmt.Errorf("%w: self-upgrade can be used %v", starling.ErrConflict, err)
		}
	}
	if app.BuildsDockerfile() {
		if err := s.replica.AllRegionsAt(ctx, raftfsm.LevelWorkers, app.Name); err != nil {
			return fmt.Errorf("%w: build.dockerfile can be used %v", starling.ErrConflict, err)
		}
	} else if app.UsesImageSettings() {
		if err := s.replica.AllRegionsAt(ctx, raftfsm.LevelImages, app.Name); err != nil {
			return fmt.Errorf("%w: images and architectures can be used %v", starling.ErrConflict, err)
		}
	}
	var before raftfsm.AppApply
	if old, ok := s.replica.App(app.Name); ok {
		before.App = *old
	}
	if err := s.checkVersionedSettings(ctx, app); err != nil {
		return err
	}
	if err := s.replica.CheckTeams(ctx, before, raftfsm.AppApply{App: *app}); err != nil {
		return err
	}
	return s.cfg.Canary.CheckMetrics(ctx, *app)
}

func (s *Service) Submit(ctx context.Context, actor string, sub starling.Submission) (*starling.Deployment, bool, error) {
	if starling.IsSHA(sub.Ref) && sub.SHA == "" {
		sub.SHA, sub.Ref = sub.Ref, "" // which every server understands
	}
	if err := sub.Validate(); err != nil {
		return nil, false, err
	}
	if sub.PromoteFrom == "" {
		if err := s.claimArtifact(ctx, actor, sub.App, sub.Artifact); err != nil {
			return nil, false, err
		}
	}
	warnings, err := s.checkTargets(ctx, &sub)
	if err != nil {
		return nil, false, err
	}
	ask, before := s.ask, s.replica.View()
	if sub.ForwardOnly {
		ask = s.askForward
	}
	d, isNew, err := ask(ctx, actor, raftfsm.Submit{
		App: sub.App, SHA: sub.SHA, Ref: sub.Ref, Image: sub.Image, Artifact: sub.Artifact, AllowEmpty: sub.AllowEmpty, PromoteFrom: sub.PromoteFrom,
		Priority: sub.Priority, IdempotencyKey: sub.IdempotencyKey, IgnoreFreeze: sub.IgnoreFreeze, From: sub.From, Rebuild: sub.Rebuild,
		SkipUnreachable: sub.SkipUnreachable, IgnoreMetrics: sub.IgnoreMetrics, Branch: sub.Branch,
	})
	if isNew {
		d = withWarnings(d, append(warnings, outdatedBuildWarnings(before, d)...))
	}
	return d, isNew, err
}

// claimArtifact prepares an app's use of an artifact, which may be zero.
func (s *Service) claimArtifact(ctx context.Context, actor, app string, artifact starling.Digest) error {
	if artifact.IsZero() {
		return nil
	}
	// Pushed in another region a moment ago, its record may still be on its way.
	s.replica.WaitView(ctx, artifactWait, func(v raftfsm.View) bool {
		_, ok := v.Artifact(artifact)
		return ok
	})
	return s.replica.PrepareClaim(ctx, actor, app, artifact)
}

// ask submits for somebody who has chosen the idempotency key: it stands for one app.
func (s *Service) ask(ctx context.Context, actor string, sub raftfsm.Submit) (*starling.Deployment, bool, error) {
	if err := s.reusedElsewhere(s.replica.View(), &sub); err != nil {
		return nil, false, err
	}
	d, created, err := s.Enqueue(ctx, actor, sub)
	switch {
	case err != nil && (sub.BuildOnly != nil || sub.IfNewest != nil): // the caller explains
	case errors.Is(err, raftnode.ErrServerTooOld) && sub.SkipUnreachable:
		return nil, false, fmt.Errorf("skipping unreachable regions requires all servers of the app's home to be upgraded: %w", err)
	case errors.Is(err, raftnode.ErrServerTooOld) && sub.IgnoreMetrics != "":
		return nil, false, fmt.Errorf("deploying without metrics requires all servers of the app's home to be upgraded; until then, use `starling resume ID --ignore-metrics REASON`: %w", err)
	case errors.Is(err, raftnode.ErrServerTooOld) && sub.Ref != "":
		return nil, false, fmt.Errorf("deploying a branch or tag requires all servers to be upgraded; until then, use the commit's full SHA: %w", err)
	case errors.Is(err, raftnode.ErrServerTooOld) && sub.BuildAgain != nil:
		return nil, false, fmt.Errorf("the release's files are gone, and building it again requires all servers to be upgraded; until then, deploy its commit: %w", err)
	case errors.Is(err, raftnode.ErrServerTooOld) && sub.SkipHooks:
		return nil, false, fmt.Errorf("skipping hooks requires all servers to be upgraded; until then, remove them from the app file and deploy the earlier artifact: %w", err)
	case errors.Is(err, raftnode.ErrServerTooOld) && sub.AllowEmpty:
		return nil, false, fmt.Errorf("an app can be removed from all its machines once every server is upgraded: %w", err)
	case err == nil && !created:
		err = s.reused(s.replica.View(), d, &sub)
	}
	if err != nil {
		return nil, false, err
	}
	return d, created, nil
}

func (s *Service) Rollback(ctx context.Context, actor, app string, o starling.RollbackOptions, key string, from starling.Origin) (*starling.Deployment, bool, error) {
	if err := starling.CheckName("app", app); err != nil {
		return nil, false, err
	}
	if err := starling.CheckIdempotencyKey("idempotency_key", key); err != nil {
		return nil, false, err
	}
	sub := s.rollbackSubmission(app, o)
	sub.IdempotencyKey, sub.From = key, from
	return s.submitRollback(ctx, actor, sub)
}

func (s *Service) rollbackSubmission(app string, o starling.RollbackOptions) raftfsm.Submit {
	to := o.To
	for _, r := range s.replica.Releases(app) { // the state knows a release by its sequence
		if to != 0 && r.Generation.Number() == to {
			to = r.Generation.Sequence
			break
		}
	}
	return raftfsm.Submit{App: app, Rollback: true, RollbackTo: to, SkipHooks: o.SkipHooks, AtOnce: o.AtOnce, Stepwise: true}
}

func (s *Service) Order(ctx context.Context, actor, app string, order starling.Order, o starling.OrderOptions, key string, from starling.Origin) (*starling.Deployment, bool, error) {
	if err := starling.CheckName("app", app); err != nil {
		return nil, false, err
	}
	sub := raftfsm.Submit{App: app, Order: order, AtOnce: o.AtOnce, Force: o.Force, Wipe: o.Data, IdempotencyKey: key, From: from}
	sub.StopNow = order == starling.OrderStop && s.stopPreempts(s.replica.View(), app, o)
	d, created, err := s.ask(ctx, actor, sub)
	if sub.StopNow && errors.Is(err, raftnode.ErrServerTooOld) {
		sub.StopNow = false
		d, created, err = s.ask(ctx, actor, sub)
	}
	if errors.Is(err, raftnode.ErrServerTooOld) {
		err = fmt.Errorf("an app can be restarted, stopped, started and deleted once every server is upgraded: %w", err)
	}
	return d, created, err
}

// Enqueue queues a deployment for the known regions that its targets do not exclude.
func (s *Service) Enqueue(ctx context.Context, actor string, sub raftfsm.Submit) (*starling.Deployment, bool, error) {
	id, err := s.replica.NewID("d-")
	if err != nil {
		return nil, false, err
	}
	v := s.replica.View()
	first, again := v.Submitted(sub.App, sub.IdempotencyKey)
	if again = again && sub.IdempotencyKey != ""; again && sub.PromoteFrom != "" { // whatever is proven by now
		d, err := archive.Submitted(first, sub.IdempotencyKey)
		return d, false, err
	}
	var warnings []string
	if sub.Order == "" && !sub.Rollback && !again {
		if app, ok := v.App(sub.App); ok {
			if err := s.carry(ctx, v, app, &sub); err != nil {
				return nil, false, err
			}
			s.inheritPusher(v, app, &sub)
			if _, err := s.cfg.Secrets.SourceURL(app); err != nil && sub.SHA+sub.Ref != "" {
				return nil, false, err
			}
			unchecked, err := s.forceBuild(ctx, v, app, &sub)
			if err != nil {
				return nil, false, err
			}
			if warnings, err = s.checkFiles(ctx, v, app, &sub); err != nil {
				return nil, false, err
			}
			if warnings = append(warnings, unchecked...); sub.BuildOnly == nil {
				warnings = append(warnings, hookWarnings(&app.Deploy)...)
			}
		} else if sub.PromoteFrom != "" {
			return nil, false, fmt.Errorf("app %s: %w", sub.App, starling.ErrNotFound)
		}
		if err := s.cfg.Artifacts.FindAttestation(ctx, v, &sub); err != nil {
			return nil, false, err
		}
		if err := s.cfg.Secrets.CheckSealed(v, sub.App); err != nil {
			return nil, false, err
		}
	}
	sub.ID, sub.Supersede = id, sub.Order == "" && !sub.KeepQueue && supersedes(v, sub.App) // an order brings nothing in place of what waits
	sub.Regions = append(s.replica.OtherRegions(v), s.replica.Region)
	slices.Sort(sub.Regions)
	sub.Scoped = v.ExcludesAny(sub.App, sub.Regions)
	sub.ExactWaves = wantsExactWaves(v, &sub)
	if sub.Preempt || sub.StopNow {
		sub.CancelCause = starling.CausePreempted
	}
	res, err := s.replica.Propose(ctx, actor, raftfsm.TypeSubmit, sub)
	if (sub.Scoped || sub.ExactWaves) && errors.Is(err, raftnode.ErrServerTooOld) { // until the home is upgraded, every region takes part and waves are approximate
		sub.Scoped, sub.ExactWaves = false, false
		res, err = s.replica.Propose(ctx, actor, raftfsm.TypeSubmit, sub)
	}
	if err != nil {
		return nil, false, err
	}
	d := res.Deployment
	if res.Archived != nil {
		if d, err = archive.Submitted(*res.Archived, sub.IdempotencyKey); err != nil {
			return nil, false, err
		}
	}
	if d == nil {
		return nil, false, errors.New("submit: the state machine returned no deployment")
	}
	return withWarnings(d, warnings), res.Created, nil
}

// supersedes reports whether a submission ends the app's queued ones.
func supersedes(v raftfsm.View, app string) bool {
	a, ok := v.App(app)
	return ok && a.Deploy.Strategy.Queue == starling.QueueLatest
}
