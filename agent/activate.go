package agent

import (
	"context"
	"errors"
	"time"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// activate is changeOver, after which only the secrets of the two releases stay in memory: the one before may still
// be finishing what it has under way.
func (o *operator) activate(life, ctx, rollbackDue context.Context, e appstate.Activate, was standing) outcome {
	goal, before := e.Goal, was.goal
	out := o.changeOver(life, ctx, rollbackDue, e, was)
	out.err = o.vault.MaskError(out.err)
	if out.err == nil && !out.broken {
		o.vault.Retain(append(o.runs.Goals(), goal, before)...)
	}
	return out
}

// activation is one attempt to run a goal's release.
type activation struct {
	*operator
	spec   *driver.Spec
	driver driver.Driver
	was    standing
	users  succession
	inUse  bool           // the running release has the same files, so none may be replaced yet
	moved  starling.Bytes // to repair the release

	unchanged       appstate.Unchanged
	rejectsPrevious bool      // see appstate.Activate
	departure       departure // of the previous release
	departed        bool

	started    bool      // see outcome
	verifiedAt time.Time // zero while inUse
}

// changeOver brings the machine from what stands to goal, whose release is on disk. After verification and the
// pre-hook, the release replaces the running one, or starts after that has stopped. If it fails, the previous release
// stays or comes back. life outlives ctx, which a newer goal ends.
func (o *operator) changeOver(life, ctx, rollbackDue context.Context, e appstate.Activate, was standing) (out outcome) {
	goal := e.Goal
	a := &activation{operator: o, driver: o.driverOf(&goal.Deploy), was: was, inUse: was.svc != nil && was.goal.Artifact == goal.Artifact}
	a.unchanged, a.rejectsPrevious, a.departure = e.Unchanged, e.RejectsPrevious, o.departureOf(ctx, was, goal)
	if a.rejectsPrevious && len(goal.Deploy.Hooks.Register) == 0 && a.departure.register != nil {
		a.departure.deregister = nil // only the rejected release's hook could undo it, and that may be what is broken
	}
	// The new instance keeps its spec, whose callbacks refer to a. Through a.was, each release would keep all earlier ones.
	defer func() { a.was, a.departure, out.started = standing{}, departure{}, a.started }()
	defer func() {
		if was.svc != nil && !out.stoppedFirst && life.Err() == nil {
			a.settle(a.users, out.now.goal)
		}
	}()
	if err := a.prepare(ctx, goal); err != nil || ctx.Err() != nil { // nothing was touched
		return outcome{now: was, err: errors.Join(err, ctx.Err()), broken: ctx.Err() != nil, moved: a.moved}
	}
	patient, cancel := untilRollback(life, rollbackDue)
	defer cancel()
	a.spec.Life, a.spec.Patience, a.started = life, patient, true
	remarkOnChecks(ctx, a.spec, o.remark)
	o.boundOutput(goal)
	if was.svc != nil {
		svc, err := a.replace(ctx)
		if svc == nil && !errors.Is(err, driver.ErrStopFirst) && a.deservesSecondStart(ctx, err) {
			svc, err = a.replace(ctx)
		}
		if svc != nil {
			return outcome{now: standing{goal: goal, svc: svc}, err: err, broken: err != nil, moved: a.moved}
		}
		a.clientsReturn()
		if !errors.Is(err, driver.ErrStopFirst) || ctx.Err() != nil {
			out = outcome{now: was, err: err, broken: ctx.Err() != nil, moved: a.moved}
			out.after.PreviousFails = a.previousCannotStart(ctx)
			return out
		}
		o.log.Info("switching without overlap", "reason", o.vault.MaskError(err))
	}
	if err := a.beforeStop(ctx); err != nil {
		return outcome{now: was, err: err, broken: true, moved: a.moved}
	}
	out = a.stopFirst(ctx)
	out.moved, out.stoppedFirst = a.moved, true
	return out
}

// commit runs the post-hook in a process tree, and records that the switch will not be undone.
func (a *activation) commit(ctx context.Context, tree uint64) error {
	if post := a.spec.Goal.Deploy.Hooks.Post; len(post) > 0 && !a.unchanged.Main {
		if err := a.driver.Exec(ctx, a.spec, driver.Hook{Name: "post-hook", Argv: post, Tree: tree, Running: tree != 0}); err != nil {
			return err
		}
	}
	if err := a.dir.recordSwitch(a.spec.Goal); err != nil { // a full disk must not keep a bad release running
		a.log.Error("cannot record the switch; if the agent restarts now, it is repeated", "error", err)
	}
	return nil
}
