package agent

import (
	"context"
	"fmt"

	"github.com/starlingdeploy/starling/agent/driver"
)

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

// beforePartialStop implements driver.Handover.BeforeStop.
func (a *activation) beforePartialStop(ctx context.Context, serving bool) error {
	if err := a.takeTurn(ctx); err != nil || !serving || !a.departure.configured() {
		return err
	}
	return a.departOnce(ctx)
}
