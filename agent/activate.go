package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/base/namelist"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/rollout/blame"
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

// verifiedFor is how long the check of a release holds. A start that has waited longer, as for its turn, repeats it.
const verifiedFor = time.Second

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

// prepare does what comes before the previous release is touched.
func (a *activation) prepare(ctx context.Context, goal *starling.Goal) error {
	if err := a.dir.forgetSwitch(); err != nil {
		return err
	}
	if err := a.prepareImage(ctx, goal); err != nil {
		return err
	}
	if err := a.prepareAssets(ctx, goal); err != nil { // only a goal is staged, and not a missed release
		return err
	}
	secrets, err := a.vault.Fetch(ctx, goal)
	if err != nil {
		return err
	}
	if a.spec, err = a.specOf(goal, secrets); err != nil {
		return err
	}
	a.spec.Tree = proc.NewTree(string(a.dir)) // what the pre-hook leaves running is the new release's
	if a.users, err = a.makeRoom(goal, a.was); err != nil {
		return err
	}
	for _, p := range a.spec.Parts {
		d := p.Goal.Deploy
		if !p.Main {
			d.Hooks = starling.Hooks{} // they run in the main part's environment
		}
		if err := proc.CheckVariables(&d, p.Env, p.Name != "" || goal.Deploy.Surrounded()); err != nil {
			return driver.OfPart(p.Name, err)
		}
	}
	if err := a.checkPorts(&goal.Deploy); err != nil {
		return err
	}
	if !a.inUse {
		if a.moved, err = a.verify(ctx, goal, !a.resumesStopped()); err != nil {
			return err
		}
		a.verifiedAt = time.Now()
	}
	if !goal.Deploy.Upgrade {
		return a.preHook(ctx)
	}
	if a.upgrade == nil {
		return errors.New("this machine's agent file has no upgrade block")
	}
	return a.upgrade(ctx, a.dir.tree(goal.Artifact), rpc.UpgradeAttempt(goal))
}

func (a *activation) preHook(ctx context.Context) error {
	goal := a.spec.Goal
	if len(goal.Deploy.Hooks.Pre) == 0 || a.unchanged.Main {
		return nil
	}
	rel, done, err := a.open(goal.Artifact)
	if err != nil {
		return err
	}
	defer done()
	found, err := rel.tree.Look()
	if err != nil {
		return err
	}
	spec := *a.spec
	if a.users.hookAsAgent {
		spec.User = ""
	}
	a.started = true
	if err := a.driver.Exec(ctx, &spec, driver.Hook{Name: "pre-hook", Argv: goal.Deploy.Hooks.Pre, Tree: a.spec.Tree}); err != nil {
		return err
	}
	a.markPrepared()
	names, err := rel.tree.Exempt(found)
	if len(names) > 0 {
		a.log.Info("the pre-hook modified release files: the changes remain until the release is activated again", "files", namelist.First(names, maxNamesLogged))
	}
	return err
}

// replace switches with overlap. The driver decides when the link moves.
func (a *activation) replace(ctx context.Context) (driver.Instance, error) {
	switch {
	case a.inUse && !a.sound(ctx, a.spec.Goal):
		return nil, fmt.Errorf("%w: its files have to be repaired", driver.ErrStopFirst)
	case a.users.change && a.users.before != -1 && a.dir.hasData():
		return nil, fmt.Errorf("%w: the data directory has to change owner", driver.ErrStopFirst)
	case a.spec.Launcher != nil && a.spec.Launcher.ExclusiveVolume() != "" && len(a.unchanged.Parts) == 0:
		return nil, fmt.Errorf("%w: the image has the VOLUME %q, and share_volumes is not set", driver.ErrStopFirst, a.spec.Launcher.ExclusiveVolume())
	}
	if a.users.before != -1 { // otherwise makeRoom has done it
		if err := a.end(a.users); err != nil {
			return nil, err
		}
	}
	a.spec.Previous, a.spec.Reverts = &a.was.goal.Deploy, reverts(a.spec.Goal, a.was.goal)
	if !a.users.change || a.users.before == -1 {
		a.spec.Unchanged = a.unchanged.Parts
	}
	a.spec.Promote = func() error { return a.dir.switchTo(a.spec.Goal.Artifact) }
	a.spec.Demote = func() error { return a.dir.switchTo(a.was.goal.Artifact) }
	a.spec.Commit = func(ctx context.Context) error { return a.commit(ctx, a.spec.Tree) }
	a.spec.Switched = func(c driver.Conditions) { a.serves(a.spec.Goal, c) }
	return a.driver.Replace(ctx, a.was.svc, a.spec, driver.Handover{
		BeforeStop: a.beforePartialStop, AfterTrial: a.awaitCookie, BeforeClientsMove: a.beforeClientsLeave, KeepsNext: a.keepsRestored,
	})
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

// beforeStop precedes stopFirst. After an error the previous release still runs.
func (a *activation) beforeStop(ctx context.Context) error {
	if err := a.takeTurn(ctx); err != nil {
		return err
	}
	if a.beforeClientsLeave(); a.was.svc == nil {
		return nil
	}
	err := a.departOnce(ctx)
	if err != nil && !a.keepsRestored(ctx) {
		a.clientsReturn()
	}
	return err
}

// stopFirst stops the previous release and starts the new one. If that fails, the previous release is started again.
func (a *activation) stopFirst(ctx context.Context) outcome {
	goal, was, life := a.spec.Goal, a.was, a.spec.Life
	knownDown := a.previousIsDown()
	a.unchanged = appstate.Unchanged{} // all processes start anew, so the post-hook is due
	var previous *starling.DeploySpec
	if was.goal != nil {
		previous = &was.goal.Deploy
	}
	if was.svc != nil {
		was.svc.StopFor(a.spec.Patience, previous, &goal.Deploy)
		was.svc = nil
	}
	if previous != nil {
		if err := a.driverOf(previous).Cleanup(previous, a.spec.Tree); err != nil {
			a.log.Error("previous release did not stop", "error", err) // whether it is in the way, the new one finds out
		}
	}
	svc, err := a.start(ctx)
	if svc != nil && a.deservesSecondStart(ctx, err) {
		svc.StopFor(life, &goal.Deploy, &goal.Deploy)
		svc, err = a.start(ctx)
	}
	if err == nil {
		return outcome{now: standing{goal: goal, svc: svc}}
	}
	if trial, ok := svc.(driver.Interruptible); ok && a.keepsRestored(ctx) && life.Err() == nil && trial.KeepIfPassing() {
		return outcome{now: standing{goal: goal, svc: svc}, err: err, broken: true}
	}
	if a.keepsRestored(ctx) { // it is started again as an accepted release
		was, previous = standing{goal: goal}, &goal.Deploy
	} else {
		a.clientsReturn()
	}
	if svc != nil {
		svc.StopFor(life, &goal.Deploy, previous)
	}
	if clearErr := a.driver.Cleanup(&goal.Deploy); clearErr != nil {
		err = fmt.Errorf("%w; and it did not stop: %w", err, clearErr)
	}
	broken := ctx.Err() != nil
	if life.Err() != nil {
		return outcome{now: was, err: err, broken: true} // the next start puts the link back
	}
	a.settle(a.users, was.goal)
	now, backErr := a.goBack(life, was)
	if restarted := backErr == nil && now.svc != nil; restarted && !broken && !knownDown {
		backErr = now.svc.AwaitUp(a.spec.Patience) // only to report it: the release is kept up in any case
	}
	if backErr != nil {
		err = fmt.Errorf("%w; and the previous release: %w", err, backErr)
	}
	return outcome{now: now, err: err, broken: broken, after: blame.Checks{PreviousFails: previous != nil && backErr != nil}}
}

// start starts the release while no other runs, and returns once it is healthy. After an error the
// instance that it returns, if any, still has to be stopped.
func (a *activation) start(ctx context.Context) (svc driver.Instance, err error) {
	if err = a.end(a.users); err == nil && time.Since(a.verifiedAt) >= verifiedFor {
		var moved starling.Bytes
		moved, err = a.verify(ctx, a.spec.Goal, false)
		a.moved = a.moved.Add(moved)
	}
	if err == nil {
		err = a.dir.switchTo(a.spec.Goal.Artifact)
	}
	if err == nil {
		svc, err = a.driver.Start(ctx, a.spec)
	}
	if err == nil && svc != nil {
		if err = svc.AwaitTrial(ctx); err == nil {
			err = svc.Keep()
		}
	}
	if err == nil {
		err = a.commit(ctx, 0)
	}
	return svc, err
}

// sound reports whether all of a release is as it was built, so that it need not be repaired while it runs.
func (o *operator) sound(ctx context.Context, goal *starling.Goal) bool {
	rel, done, err := o.open(goal.Artifact)
	if err != nil {
		return false
	}
	defer done()
	d, err := rel.tree.Check(ctx, false)
	return err == nil && d == nil
}
