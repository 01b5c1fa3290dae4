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

// includeUnchanged makes the hooks due, because all processes start anew. It runs the pre-hook if that was skipped.
func (a *activation) includeUnchanged(ctx context.Context) error {
	skipped := a.unchanged.Main
	if a.unchanged = (appstate.Unchanged{}); !skipped {
		return nil
	}
	return a.preHook(ctx)
}

// leaveService waits for the machine's turn, and takes the previous release out of the load balancers.
// After an error that release still runs.
func (a *activation) leaveService(ctx context.Context) error {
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

// stopPrevious drains and stops the previous release, if there is one, and ends the processes that it has left behind.
func (a *activation) stopPrevious() {
	a.stoppedFirst, a.previousWasDown = true, a.previousIsDown()
	previous := a.was.deploySpec()
	if a.was.svc != nil {
		a.was.svc.StopFor(a.spec.Patience, previous, &a.goal.Deploy)
		a.was.svc = nil
	}
	if previous != nil {
		if err := a.driverOf(previous).Cleanup(previous, a.spec.Tree); err != nil {
			a.log.Error("previous release did not stop", "error", err) // whether it is in the way, the new one finds out
		}
	}
}

// startUntilHealthy is start, and repeats a trial that deserves a second start.
func (a *activation) startUntilHealthy(ctx context.Context) (driver.Instance, error) {
	svc, err := a.start(ctx)
	if svc != nil && a.deservesSecondStart(ctx, err) {
		svc.StopFor(a.life, &a.goal.Deploy, &a.goal.Deploy)
		svc, err = a.start(ctx)
	}
	return svc, err
}

// start starts the release while no other runs, waits until it is healthy, and commits the switch. After an error the
// instance that it returns, if any, still has to be stopped.
func (a *activation) start(ctx context.Context) (svc driver.Instance, err error) {
	if err = a.transferData(a.users); err == nil && time.Since(a.verifiedAt) >= verifiedFor {
		var moved starling.Bytes
		moved, err = a.verify(ctx, a.goal, false)
		a.moved = a.moved.Add(moved)
	}
	if err == nil {
		err = a.dir.switchTo(a.goal.Artifact)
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

// undoStopFirst stops svc, which may be nil, after its start has ended with err. It starts the previous release again,
// unless keepsRestored forbids that.
func (a *activation) undoStopFirst(ctx context.Context, svc driver.Instance, err error) outcome {
	if trial, ok := svc.(driver.Interruptible); ok && a.keepsRestored(ctx) && a.life.Err() == nil && trial.KeepIfPassing() {
		return a.switched(svc, err)
	}
	back := a.was
	if a.keepsRestored(ctx) { // it is started again as an accepted release
		back = activeRelease{goal: a.goal}
	} else {
		a.clientsReturn()
	}
	if svc != nil {
		svc.StopFor(a.life, &a.goal.Deploy, back.deploySpec())
	}
	if clearErr := a.driver.Cleanup(&a.goal.Deploy); clearErr != nil {
		err = fmt.Errorf("%w; and it did not stop: %w", err, clearErr)
	}
	interrupted := ctx.Err() != nil
	if a.life.Err() != nil {
		return outcome{now: back, err: err, interrupted: true} // the next start puts the link back
	}
	a.settleData(a.users, back.goal)
	now, backErr := a.goBack(a.life, back)
	if restarted := backErr == nil && now.svc != nil; restarted && !interrupted && !a.previousWasDown {
		backErr = now.svc.AwaitUp(a.spec.Patience) // only to report it: the release is kept up in any case
	}
	if backErr != nil {
		err = fmt.Errorf("%w; and the previous release: %w", err, backErr)
	}
	return outcome{now: now, err: err, interrupted: interrupted, after: blame.Checks{PreviousFails: back.goal != nil && backErr != nil}}
}
