package agent

import (
	"context"
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/internal/rollout/blame"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// verifiedFor is how long the check of a release holds. A start that has waited longer, as for its turn, repeats it.
const verifiedFor = time.Second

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
