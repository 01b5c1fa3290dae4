package control

import (
	"fmt"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// skipsUnreachable reports whether a deployment goes on and ends without unreachable regions.
// They copy its goal when they return.
func skipsUnreachable(d *starling.Deployment) bool {
	return rollingBack(d) || d.Order == starling.OrderStop || d.Order == starling.OrderDelete
}

func rollingBack(d *starling.Deployment) bool {
	return d.RollbackOf != "" && d.Phase == starling.PhaseRollingOut
}

// unreachable reports whether another region has sent neither a report nor a mirror batch for
// RegionSeenWithin. A new leader first gives every region that long.
func (c *Deciding) unreachable(region string) bool {
	if region == c.Dep.Home || c.Obs.dirs == nil || c.Obs.since(c.Obs.Since) < RegionSeenWithin {
		return false
	}
	if r, ok := c.report(region); ok && c.Obs.since(r.At) < RegionSeenWithin {
		return false
	}
	st, _ := c.Obs.dirs.Status(region, c.Obs.Now)
	return !st.Seen
}

// unreachableRegions lists the unreachable regions that the deployment affects.
func (c *Deciding) unreachableRegions() []string {
	var out []string
	for _, p := range c.Dep.AffectedRegions() {
		if c.unreachable(p.Name) {
			out = append(out, p.Name)
		}
	}
	return out
}

// skips reports whether the deployment goes on without a region.
func (c *Deciding) skips(p starling.Placing) bool {
	return skipsUnreachable(c.Dep) && c.unreachable(p.Name)
}

// dropUnreachableHooks abandons the hooks that a rollback would run in unreachable regions.
func (c *Deciding) dropUnreachableHooks() {
	for i := range c.Dep.Hooks {
		if h := &c.Dep.Hooks[i]; raftfsm.HookDroppable(c.Dep, h) && c.unreachable(h.Region) && c.View.Level() >= raftfsm.LevelPreempt {
			c.propose(raftfsm.TypeHookDrop, raftfsm.HookDrop{ID: c.Dep.ID, Hook: h.Name()})
		}
	}
}

// yieldToStop cancels a deployment with an unreachable region if a stop is queued behind it, because
// the stop would otherwise wait for that region. It reports whether it did.
func (c *Deciding) yieldToStop() bool {
	if c.goal == nil || skipsUnreachable(c.Dep) || !slices.ContainsFunc(c.Dep.Regions, func(p starling.Placing) bool { return c.unreachable(p.Name) }) {
		return false
	}
	queue := c.View.ActiveOf(c.Dep.App)
	i := slices.IndexFunc(queue, func(d *starling.Deployment) bool { return d.Order == starling.OrderStop && !d.Paused })
	if i < 0 {
		return false
	}
	reason := fmt.Sprintf("cancelled by stop %s, which does not wait for unreachable regions: %s", queue[i].ID, strings.Join(c.unreachableRegions(), ", "))
	c.end(starling.PhaseCancelled, reason, c.tally())
	return true
}
