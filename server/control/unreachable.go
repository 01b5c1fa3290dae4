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

// unreachableRegions lists the skipped and unreachable regions that the deployment affects.
func (c *Deciding) unreachableRegions() []string {
	out := slices.DeleteFunc(slices.Clone(c.Dep.SkippedRegions), c.reportsEmpty)
	for _, p := range c.Dep.AffectedRegions() {
		_, reported := c.report(p.Name)
		unconfirmed := !reported && !p.Placed && c.Dep.Phase == starling.PhaseRollingOut && c.Obs.dirs != nil && !present(c.View, c.Obs, p.Name)
		if c.unreachable(p.Name) || unconfirmed { // a new leader may finish before it calls a region unreachable
			out = append(out, p.Name)
		}
	}
	return out
}

// skips reports whether the deployment goes on without a region.
func (c *Deciding) skips(p starling.Placing) bool {
	if c.Dep.Order == starling.OrderDelete && c.Obs.conflicts != nil && c.Obs.conflicts.followsRival(p.Name, c.Dep) {
		return true
	}
	return skipsUnreachable(c.Dep) && c.unreachable(p.Name)
}

// skipAbsentRegions removes the regions that were taken over or removed from any deployment. It removes unreachable ones from
// a start or restart, and from a rollback that has a hook to run there.
func (c *Deciding) skipAbsentRegions() {
	resumes := c.Dep.Order == starling.OrderStart || c.Dep.Order == starling.OrderRestart
	for _, p := range c.Dep.Regions {
		hook := slices.ContainsFunc(c.Dep.Hooks, func(h starling.HookRun) bool { return h.Region == p.Name && raftfsm.HookDroppable(c.Dep, &h) })
		skip := c.View.Lost(p.Name) || c.View.RegionRemoved(p.Name) || (resumes || hook) && c.unreachable(p.Name) || resumes && c.View.PreHookFailed(c.Dep.App, p.Name)
		if p.Name != c.Dep.Home && (skip || c.mayGoWithout(p)) {
			c.propose(raftfsm.TypeRegionSkip, raftfsm.RegionSkip{ID: c.Dep.ID, Region: p.Name})
		}
	}
}

// rejoinRegions adds the skipped regions that have returned, and reports whether there are any.
func (c *Deciding) rejoinRegions() (returned bool) {
	for _, region := range c.Dep.SkippedRegions {
		if c.View.MayRejoin(c.Dep, region) && present(c.View, c.Obs, region) && !c.reportsEmpty(region) {
			c.propose(raftfsm.TypeRegionRejoin, raftfsm.RegionRejoin{ID: c.Dep.ID, Region: region})
			returned = true
		}
	}
	return returned
}

// dropUnreachableHooks abandons the hooks that a rollback would run in unreachable regions. It takes effect only if a
// server is too old for the preceding RegionSkip.
func (c *Deciding) dropUnreachableHooks() {
	if c.View.Level() >= raftfsm.LevelConvergence {
		return
	}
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
	c.end(starling.PhaseCancelled, ending{starling.CausePreempted, reason}, c.tally())
	return true
}
