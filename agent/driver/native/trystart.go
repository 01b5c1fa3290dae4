package native

import (
	"context"
	"errors"
	"fmt"

	"github.com/starlingdeploy/starling/agent/driver"
)

// TryStart starts a second copy of the running release, waits until it is healthy, and stops it again. The copy gets
// no client. Processes that cannot overlap are left out. driver.ErrStopFirst means that nothing could be tried.
func (d *Driver) TryStart(ctx context.Context, running driver.Instance, spec *driver.Spec) error {
	old, ours := running.(*group)
	if !ours {
		return driver.ErrStopFirst
	}
	plan, err := d.planOverlap(old, nil, spec)
	if err != nil {
		return fmt.Errorf("%w: %w", driver.ErrStopFirst, err)
	}
	r := &replacement{overlapPlan: plan, driver: d, spec: spec, old: old, next: &group{driver: d}}
	r.setRetiring(true)
	if err = r.startBeside(); err == nil {
		err = r.awaitTrial(ctx, (*member).AwaitTrial)
	}
	return errors.Join(err, r.undo())
}
