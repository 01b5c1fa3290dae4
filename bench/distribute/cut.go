package distribute

import (
	"context"
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// heal ends the cuts that are over.
func (in *injector) heal(since time.Duration) error {
	for _, c := range in.cuts {
		if c.heals.IsZero() || time.Now().Before(c.heals) {
			continue
		}
		c.heals, c.result.HealedS = time.Time{}, since.Seconds()
		if err := c.partition.End(); err != nil {
			return fmt.Errorf("%s: %w", c.Text, err)
		}
	}
	return nil
}

// cutOver reports whether every machine was found again, and notes when. Cells tell nothing of
// machines that a fault has ended: it is for scripts that cut alone.
func (d *distribution) cutOver(ctx context.Context) (bool, error) {
	if len(d.faults.cuts) == 0 || len(d.faults.cuts) < len(d.cfg.Faults) {
		return true, nil
	}
	cells, err := d.world.API.Cells(ctx)
	if err != nil {
		return false, err
	}
	alive := 0
	for _, c := range cells {
		alive += c.Alive
	}
	if alive > d.cfg.Machines {
		return false, fmt.Errorf("cells count %d machines of %d", alive, d.cfg.Machines)
	}
	whole := true
	for _, c := range d.faults.cuts {
		if c.result.HealedS == 0 || c.result.WholeS == 0 && alive < d.cfg.Machines {
			whole = false
		} else if c.result.WholeS == 0 {
			c.result.WholeS = time.Since(d.began).Seconds()
		}
	}
	return whole, nil
}

// countedOnce returns an error if a deployment counts machines more than once.
func (d *distribution) countedOnce(v *starling.Deployment) error {
	m := v.Machines
	if most := max(m.Target, m.Staged+m.Failed, m.Healthy+m.Failed, m.Target+m.Absent-d.cfg.Machines); most > d.cfg.Machines {
		return fmt.Errorf("of %d machines the deployment counts %+v", d.cfg.Machines, m)
	}
	return nil
}
