package agent

import (
	"context"
	"errors"
	"fmt"

	"github.com/starlingdeploy/starling/agent/driver"
)

// replace switches with overlap, and repeats a trial that deserves a second start. It returns what driver.Driver.Replace does.
func (a *activation) replace(ctx context.Context) (driver.Instance, error) {
	svc, err := a.replaceOnce(ctx)
	if svc == nil && !errors.Is(err, driver.ErrStopFirst) && a.deservesSecondStart(ctx, err) {
		svc, err = a.replaceOnce(ctx)
	}
	if svc == nil {
		a.clientsReturn()
	}
	return svc, err
}

func (a *activation) replaceOnce(ctx context.Context) (driver.Instance, error) {
	if reason := a.obstacleToOverlap(ctx); reason != "" {
		return nil, fmt.Errorf("%w: %s", driver.ErrStopFirst, reason)
	}
	if a.users.before != -1 { // otherwise prepareUser has done it
		if err := a.transferData(a.users); err != nil {
			return nil, err
		}
	}
	a.spec.Previous, a.spec.Reverts = &a.was.goal.Deploy, reverts(a.goal, a.was.goal)
	if !a.users.change || a.users.before == -1 {
		a.spec.Unchanged = a.unchanged.Parts
	}
	return a.driver.Replace(ctx, a.was.svc, a.spec, handover{a})
}

// obstacleToOverlap returns why the releases' files or data cannot be used by both at once, or "".
// The driver looks for the obstacles that processes and ports pose.
func (a *activation) obstacleToOverlap(ctx context.Context) string {
	switch {
	case a.inUse && !a.isIntact(ctx, a.goal):
		return "its files have to be repaired"
	case a.users.change && a.users.before != -1 && a.dir.hasData():
		return "the data directory has to change owner"
	case a.spec.Launcher != nil && a.spec.Launcher.ExclusiveVolume() != "" && len(a.unchanged.Parts) == 0:
		return fmt.Sprintf("the image has the VOLUME %q, and share_volumes is not set", a.spec.Launcher.ExclusiveVolume())
	}
	return ""
}

// handover implements driver.Handover, which says when each method is called.
type handover struct{ a *activation }

func (h handover) AfterTrial(ctx context.Context) error { return h.a.awaitCookie(ctx) }

func (h handover) BeforeStop(ctx context.Context, serving bool) error {
	if err := h.a.takeTurn(ctx); err != nil || !serving || !h.a.departure.configured() {
		return err
	}
	return h.a.departOnce(ctx)
}

func (h handover) Promote() error { return h.a.dir.switchTo(h.a.goal.Artifact) }

func (h handover) BeforeClientsMove() { h.a.beforeClientsLeave() }

func (h handover) Commit(ctx context.Context) error { return h.a.commit(ctx, h.a.spec.Tree) }

func (h handover) Switched(c driver.Conditions) { h.a.serves(h.a.goal, c) }

func (h handover) KeepsNext(ctx context.Context) bool { return h.a.keepsRestored(ctx) }

func (h handover) Demote() error { return h.a.dir.switchTo(h.a.was.goal.Artifact) }
