package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/starlingdeploy/starling"
)

// rollbackGrace is how long an operation may go on draining or waiting once a rollback is due.
const rollbackGrace = time.Second

var errRollbackDue = fmt.Errorf("%w: a rollback", errSuperseded)

// interruption returns why the goal interrupts the operation for an older one, nil if that may finish.
func (p *app) interruption() error {
	g, old := p.rec.Goal, p.op.goal
	switch {
	case old.IsRevert() && old.Artifact == g.Previous && !p.due() && !p.rec.Drained:
		return nil // otherwise the machine would return to the failed release until its next wave
	case g.Priority == starling.MaxPriority && !g.IsRevert() && p.due() && p.rec.holds(p.wanted()):
		return errRollbackDue
	}
	return errSuperseded
}

// untilRollback returns a context for the waits that an ordinary new goal does not shorten. It ends
// with life, or rollbackGrace after a rollback has interrupted op.
func untilRollback(life, op context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(life)
	stop := context.AfterFunc(op, func() {
		if errors.Is(context.Cause(op), errRollbackDue) && wait(ctx, rollbackGrace) == nil {
			cancel()
		}
	})
	return ctx, func() { stop(); cancel() }
}
