package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/config/cron"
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
	if old, ok := s.replica.App(app.Name); ok {
		stored = &old.Deploy
	}
	app.Deploy.RecordDefaults(stored)
	app.Deploy.MarkDollarEscapes(stored)
	if err := s.checkRegionLevels(ctx, &app); err != nil {
		return nil, err
	}
	app.ID = ""
	apply := raftfsm.AppApply{App: app, IfRevision: ifRevision}
	if stored == nil {
		return s.create(ctx, actor, apply)
	}
	return s.store(ctx, actor, apply)
}

// checkRegionLevels refuses a spec that a region of the previous release would drop. It does not ask again once a stored app
// needs the level, so that apps can be changed while a region is unreachable. This region's level in use is no such evidence:
// an automatic rollback raises it without asking the others.
func (s *Service) checkRegionLevels(ctx context.Context, app *starling.App) error {
	level := raftfsm.AppLevel(app)
	needsLevel := func(stored *starling.App) bool { return raftfsm.AppLevel(stored) >= level }
	if level <= raftfsm.MinLevel || slices.ContainsFunc(s.replica.View().Apps(), needsLevel) {
		return nil
	}
	if err := s.replica.AllRegionsAt(ctx, level, app.Name); err != nil {
		return fmt.Errorf("%w: app %s can have these settings %v", starling.ErrConflict, app.Name, err)
	}
	return nil
}

func (s *Service) store(ctx context.Context, actor string, apply raftfsm.AppApply) (*starling.App, error) {
	res, err := s.replica.Propose(ctx, actor, raftfsm.TypeAppApply, apply)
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
	if err := cmp.Or(control.CheckZones(app.Deploy.Strategy.Freeze), cron.Check(&app.Deploy), s.checkRoom(app.Name)); err != nil {
		return err
	}
	if err := s.checkFamily(app); err != nil {
		return err
	}
	return s.cfg.Canary.CheckMetrics(ctx, *app)
}

func (s *Service) Submit(ctx context.Context, actor string, sub starling.Submission) (*starling.Deployment, bool, error) {
	if starling.IsSHA(sub.Ref) && sub.SHA == "" {
		sub.SHA, sub.Ref = sub.Ref, ""
	}
	if err := sub.Validate(); err != nil {
		return nil, false, err
	}
	if sub.PromoteFrom == "" {
		s.awaitArtifact(ctx, sub.Artifact)
	}
	warnings, err := s.checkTargets(ctx, &sub)
	if err != nil {
		return nil, false, err
	}
	ask, before := s.ask, s.replica.View()
	if sub.ForwardOnly {
		ask = s.askForward
	} else if err := s.checkOvertaken(ctx, before, &sub); err != nil {
		return nil, false, err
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

// awaitArtifact waits briefly for the record of an artifact, which may have been pushed in another region a moment ago.
func (s *Service) awaitArtifact(ctx context.Context, artifact starling.Digest) {
	if artifact.IsZero() {
		return
	}
	s.replica.WaitView(ctx, artifactWait, func(v raftfsm.View) bool {
		_, ok := v.Artifact(artifact)
		return ok
	})
}

// ask submits for somebody who has chosen the idempotency key: it stands for one app.
func (s *Service) ask(ctx context.Context, actor string, sub raftfsm.Submit) (*starling.Deployment, bool, error) {
	if err := s.reusedElsewhere(s.replica.View(), &sub); err != nil {
		return nil, false, err
	}
	d, created, err := s.Enqueue(ctx, actor, sub)
	if err == nil && !created {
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
	return s.submitRollback(ctx, actor, sub, o.Secrets)
}

func (s *Service) rollbackSubmission(app string, o starling.RollbackOptions) raftfsm.Submit {
	to := o.To
	for _, r := range s.replica.Releases(app) { // the state knows a release by its sequence
		if to != 0 && r.Generation.Number() == to {
			to = r.Generation.Sequence
			break
		}
	}
	return raftfsm.Submit{App: app, Rollback: true, RollbackTo: to, SkipHooks: o.SkipHooks, AtOnce: o.AtOnce, Stepwise: true, CurrentSecrets: o.Secrets == starling.CurrentSecrets}
}

func (s *Service) Order(ctx context.Context, actor, app string, order starling.Order, o starling.OrderOptions, key string, from starling.Origin) (*starling.Deployment, bool, error) {
	if err := starling.CheckName("app", app); err != nil {
		return nil, false, err
	}
	sub := raftfsm.Submit{App: app, Order: order, AtOnce: o.AtOnce, Force: o.Force, Wipe: o.Data, IdempotencyKey: key, From: from}
	sub.StopNow = order == starling.OrderStop && s.stopPreempts(s.replica.View(), app, o)
	return s.ask(ctx, actor, sub)
}

// stopPreempts reports whether a stop takes effect at once, and cancels the app's unfinished deployments.
func (s *Service) stopPreempts(v raftfsm.View, name string, o starling.OrderOptions) bool {
	if len(v.ActiveOf(name)) == 0 {
		return v.StopSuspended(name)
	}
	return !o.Queue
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
	s.spareQueue(v, &sub)
	sub.Regions = append(s.replica.OtherRegions(v), s.replica.Region)
	slices.Sort(sub.Regions)
	sub.ExactWaves = !sub.Rollback && !sub.AtOnce
	if sub.Preempt || sub.StopNow {
		sub.CancelCause = starling.CausePreempted
	}
	sub.OnlyScales = onlyScales(v, &sub)
	res, err := s.replica.Propose(ctx, actor, raftfsm.TypeSubmit, sub)
	if (sub.PassQueue || sub.OnlyScales) && errors.Is(err, raftnode.ErrServerTooOld) { // the queue is superseded, and hooks run
		sub.PassQueue, sub.OnlyScales = false, false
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
