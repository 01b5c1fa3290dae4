package agent

import (
	"context"
	"errors"
	"time"

	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// rollbackGrace is how long an operation may go on draining or waiting once a rollback or revert is due.
const rollbackGrace = time.Second

// untilRollback returns a context for the waits that an ordinary new goal does not shorten. It ends
// with life, or rollbackGrace after rollbackDue.
func untilRollback(life, rollbackDue context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(life)
	stop := context.AfterFunc(rollbackDue, func() {
		if retry.Sleep(ctx, rollbackGrace) == nil {
			cancel()
		}
	})
	return ctx, func() { stop(); cancel() }
}

// reverts reports whether a revert or rollback restores the release that the running one replaced.
func reverts(goal, running *starling.Goal) bool {
	return goal.EffectiveKind().GoesBack() && goal.Artifact == running.Previous
}

// A revert or rollback takes the clients from a rejected release. From then on, an interruption keeps the restored
// release instead of undoing the switch. Only a failure of the restored release brings the rejected one back.

// errPreviousWanted interrupts an activation because a newer goal asks for the release that it replaces.
var errPreviousWanted = errors.New("superseded by a newer goal")

// beforeClientsLeave records a revert or rollback as an unfinished switch. If this agent ends during the switch, the next one
// then restores the goal's release, and forgets the previous one. A rollback without auto_revert is not recorded, because
// no revert would follow if its release failed.
func (a *activation) beforeClientsLeave() {
	if g := a.goal; !a.rejectsPrevious || !g.IsRevert() && !g.Deploy.Strategy.AutoRevert {
		return
	}
	if err := a.dir.writeSwitch(switchRecord{Running: a.goal, Unfinished: true}); err != nil { // a full disk must not keep a bad release running
		a.log.Error("cannot record the switch; if the agent restarts now, it is undone", "error", err)
	}
}

// clientsReturn undoes beforeClientsLeave.
func (a *activation) clientsReturn() {
	if err := a.dir.forgetSwitch(); err != nil {
		a.log.Error("cannot record that the switch was undone", "error", err)
	}
}

// keepsRestored reports whether the activation was interrupted, and must not return clients to the previous release.
func (a *activation) keepsRestored(ctx context.Context) bool {
	return a.rejectsPrevious && ctx.Err() != nil && !errors.Is(context.Cause(ctx), errPreviousWanted)
}

// deservesSecondStart reports whether a trial that ended with err is repeated at once. Good releases crash now and then,
// also during a trial, and on a canary or in a small fleet that one failure would revert them.
func (a *activation) deservesSecondStart(ctx context.Context, err error) bool {
	spec := &a.goal.Deploy
	if spec.Strategy.MaxFailed != starling.MaxFailedAuto || !errors.Is(err, proc.ErrExited) || ctx.Err() != nil {
		return false
	}
	if len(spec.Hooks.Pre) > 0 { // processes that it left running have ended with the first trial
		return false
	}
	a.log.Warn("the release exited during its trial; starting it once more", "error", a.vault.MaskError(err))
	return true
}
