package agent

import (
	"context"
	"time"

	"github.com/starlingdeploy/starling/internal/retry"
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
