package agent

import (
	"context"
	"time"

	"github.com/starlingdeploy/starling/internal/retry"
	"github.com/starlingdeploy/starling/internal/traffic"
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

// reverts reports whether a goal restores the release that the running one replaced: by a revert, or by a rollback of a
// release with traffic analysis. Goals do not mark a watch's rollback, but unlike an urgent deployment it has no analysis.
func reverts(goal, running *starling.Goal) bool {
	if goal.Priority != starling.MaxPriority || goal.Artifact != running.Previous || goal.Anew == goal.Deployment {
		return false
	}
	return goal.IsRevert() || running.Deploy.Strategy.Traffic != nil && goal.Deploy.Strategy.Traffic == nil
}

// maySkipHealthyAfter reports whether a revert may move clients early. An app with earlier defaults may need that time
// to get ready, so its clients move only if they are being failed where they are.
func (a *activation) maySkipHealthyAfter() bool {
	if starling.RevertsAfterFirstCheck.AppliesTo(&a.spec.Goal.Deploy) || a.previousIsDown() {
		return true
	}
	return traffic.Failing(a.native.Requests().Report().Of(a.was.goal.Deployment))
}
