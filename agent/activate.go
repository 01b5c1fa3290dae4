package agent

import (
	"context"
	"errors"
	"time"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// run switches the machine from the previous release to the goal's, which is on disk. A newer goal ends ctx.
func (a *activation) run(ctx context.Context) outcome {
	// Verify the release and run its pre-hook. The previous release is not touched (beforestart.go).
	if err := a.prepare(ctx); err != nil {
		return a.notStarted(ctx, err)
	}
	if err := a.preHook(ctx); err != nil || ctx.Err() != nil {
		return a.notStarted(ctx, err)
	}
	patience, cancel := untilRollback(a.life, a.rollbackDue)
	defer cancel()
	a.begin(ctx, patience)

	// With overlap, the driver starts the release beside the previous one, waits until it is healthy, gives it the
	// clients, has the post-hook run, and retires the previous one. It undoes its own steps if one fails (handover.go).
	if a.was.svc != nil {
		svc, err := a.replace(ctx)
		switch {
		case svc != nil:
			return a.switched(svc, err)
		case !errors.Is(err, driver.ErrStopFirst) || ctx.Err() != nil:
			return a.previousStays(ctx, err)
		}
		a.log.Info("switching without overlap", "reason", a.vault.MaskError(err))
	}

	// Without overlap, the previous release is retired first, and started again if the new one fails (stopfirst.go).
	if err := a.includeUnchanged(ctx); err != nil {
		return a.notStarted(ctx, err)
	}
	if err := a.leaveService(ctx); err != nil {
		return outcome{now: a.was, err: err, interrupted: true}
	}
	a.stopPrevious()
	svc, err := a.startUntilHealthy(ctx)
	if err != nil {
		return a.undoStopFirst(ctx, svc, err)
	}
	return a.switched(svc, nil)
}

// activation is one attempt to run a goal's release.
type activation struct {
	*appOps
	life        context.Context // ends when the agent exits
	rollbackDue context.Context // see untilRollback

	goal            *starling.Goal
	driver          driver.Driver
	was             activeRelease
	inUse           bool // the running release has the same files, so none may be replaced yet
	unchanged       appstate.Unchanged
	rejectsPrevious bool      // see appstate.Activate
	departure       departure // of the previous release

	// The steps set these.
	spec            *driver.Spec
	users           succession
	verifiedAt      time.Time      // zero while inUse
	moved           starling.Bytes // to repair the release
	started         bool           // see outcome
	departed        bool
	stoppedFirst    bool // see outcome
	previousWasDown bool // when it was stopped
}

// activate runs an activation. After a success, only the secrets of the two releases and of scheduled jobs stay in
// memory: the previous release may still be finishing its work.
func (o *appOps) activate(life, ctx, rollbackDue context.Context, e appstate.Activate, was activeRelease) outcome {
	a := &activation{
		appOps: o, life: life, rollbackDue: rollbackDue,
		goal: e.Goal, driver: o.driverOf(&e.Goal.Deploy),
		was: was, inUse: was.svc != nil && was.goal.Artifact == e.Goal.Artifact,
		unchanged: e.Unchanged, rejectsPrevious: e.RejectsPrevious, departure: o.departureOf(ctx, was, e.Goal),
	}
	if a.rejectsPrevious && len(a.goal.Deploy.Hooks.Register) == 0 && a.departure.register != nil {
		a.departure.deregister = nil // only the rejected release's hook could undo it, and that may be what is broken
	}
	out := a.run(ctx)
	if was.svc != nil && !a.stoppedFirst && life.Err() == nil {
		o.settleData(a.users, out.now.goal)
	}
	out.moved, out.started, out.stoppedFirst = a.moved, a.started, a.stoppedFirst
	out.err = o.vault.MaskError(out.err)
	if out.err == nil && !out.interrupted {
		o.vault.Retain(append(o.runs.Goals(), a.goal, was.goal)...)
	}
	return out
}

// begin completes the spec before the release's processes start. For patience, see driver.Spec.
func (a *activation) begin(ctx, patience context.Context) {
	a.spec.Life, a.spec.Patience, a.started = a.life, patience, true
	remarkOnChecks(ctx, a.spec, a.remark)
	a.boundOutput(a.goal)
}

// commit runs the post-hook in a process tree, and records that the switch will not be undone.
func (a *activation) commit(ctx context.Context, tree uint64) error {
	if post := a.goal.Deploy.Hooks.Post; len(post) > 0 && !a.unchanged.Main {
		if err := a.driver.Exec(ctx, a.spec, driver.Hook{Name: "post-hook", Argv: post, Tree: tree, Running: tree != 0}); err != nil {
			return err
		}
	}
	if err := a.dir.recordSwitch(a.goal); err != nil { // a full disk must not keep a bad release running
		a.log.Error("cannot record the switch; if the agent restarts now, it is repeated", "error", err)
	}
	return nil
}

// switched is the outcome when the goal's release has the clients. err is set if it keeps them although the activation
// was interrupted: see keepsRestored.
func (a *activation) switched(svc driver.Instance, err error) outcome {
	return outcome{now: activeRelease{goal: a.goal, svc: svc}, err: err, interrupted: err != nil}
}

// notStarted is the outcome of a failure or an interruption before the release's processes start.
func (a *activation) notStarted(ctx context.Context, err error) outcome {
	return outcome{now: a.was, err: errors.Join(err, ctx.Err()), interrupted: ctx.Err() != nil}
}

// previousStays is the outcome when the driver has undone a switch with overlap. It tests whether the machine is at fault.
func (a *activation) previousStays(ctx context.Context, err error) outcome {
	out := outcome{now: a.was, err: err, interrupted: ctx.Err() != nil}
	out.after.PreviousFails = a.previousCannotStart(ctx)
	return out
}
