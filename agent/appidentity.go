package agent

import (
	"context"
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// ownOutputSince returns the time from which the log has only the requested app's output. Zero means all of it.
func (g *appSnapshot) ownOutputSince() time.Time {
	if g.asked.Deleted.IsZero() {
		return time.Time{}
	}
	for _, m := range g.marks {
		if !g.asked.Follows(m.Generation) {
			return m.Since
		}
	}
	return appstate.NextSecond(time.Now())
}

// lookFor is like look, but for the app that ref identifies. It returns ErrNotFound if the machine has a deleted or another app of that name.
func (d *appRoutes) lookFor(ctx context.Context, name string, ref rpc.AppRef) (*appSnapshot, error) {
	g, err := d.look(ctx, name)
	if err != nil {
		return nil, err
	}
	for _, held := range []*starling.Goal{g.goal, g.running} {
		if held != nil && (held.Deleted || ref.Differs(rpc.RefOf(held))) {
			return nil, d.errOtherApp(name)
		}
	}
	g.asked = ref
	return g, nil
}

// checkSame returns ErrNotFound if the app was deleted or replaced since a snapshot.
func (d *appRoutes) checkSame(ctx context.Context, was *appSnapshot) error {
	now, err := d.lookFor(ctx, was.app.name, was.asked)
	if err == nil && now.app != was.app {
		return d.errOtherApp(was.app.name)
	}
	return err
}

func (d *appRoutes) errOtherApp(name string) error {
	return fmt.Errorf("machine %s has another app named %s: %w", d.a.conf.Node.Name, name, starling.ErrNotFound)
}
