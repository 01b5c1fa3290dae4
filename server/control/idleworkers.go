package control

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// idleWorkers counts the idle workers of the other regions that answer.
func (d *Directories) idleWorkers(now time.Time) map[string]int {
	d.mu.Lock()
	defer d.mu.Unlock()
	idle := map[string]int{}
	for name, n := range d.regions {
		if n.directory.IdleWorkers > 0 && now.Sub(n.seen) < RegionSeenWithin {
			idle[name] = n.directory.IdleWorkers
		}
	}
	return idle
}

// whyIdleElsewhere names the regions with idle workers, and how a queued build's app can use them.
func (c *Deciding) whyIdleElsewhere() []string {
	idle := c.Obs.dirs.idleWorkers(c.Obs.Now)
	if len(idle) == 0 || c.Dep.Spec.Deploy.Provenance.NamesSigners() {
		return nil
	}
	regions := SortedKeys(idle)
	slices.SortStableFunc(regions, func(a, b string) int { return cmp.Compare(idle[b], idle[a]) })
	var counts []string
	for _, name := range regions {
		counts = append(counts, fmt.Sprintf("%d in %s", idle[name], name))
	}
	return []string{fmt.Sprintf("Other regions have idle workers: %s. An app is built only in its home region. To change that region, "+
		"let the app's deployments end or run `starling cancel %s`, then run `starling app move %s %s` and deploy again.",
		Named(counts, ""), c.Dep.ID, c.Dep.App, regions[0])}
}
