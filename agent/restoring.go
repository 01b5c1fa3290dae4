package agent

import (
	"context"
	"errors"
)

// A revert or rollback takes the clients from a rejected release. From then on, an interruption keeps the restored
// release instead of undoing the switch. Only a failure of the restored release brings the rejected one back.

// errPreviousWanted interrupts an activation because a newer goal asks for the release that it replaces.
var errPreviousWanted = errors.New("superseded by a newer goal")

// beforeClientsLeave makes the next agent restore the goal's release too, if this one ends during the switch. The
// machine then forgets the previous release, so this excludes a rollback whose failure no revert would repair.
func (a *activation) beforeClientsLeave() {
	if g := a.spec.Goal; !a.rejectsPrevious || !g.IsRevert() && !g.Deploy.Strategy.AutoRevert {
		return
	}
	if err := a.dir.writeSwitch(switchRecord{Running: a.spec.Goal, Unfinished: true}); err != nil { // a full disk must not keep a bad release running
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
