package control

import (
	"fmt"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/bounds"
	"github.com/starlingdeploy/starling/server/control/placement"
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
	if region == c.Dep.Home || c.Obs.dirs == nil || c.Obs.since(c.Obs.Since) < bounds.RegionSeenWithin {
		return false
	}
	if r, ok := c.report(region); ok && c.Obs.since(r.At) < bounds.RegionSeenWithin {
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
		unconfirmed := !reported && !p.Placed && c.Dep.Phase == starling.PhaseRollingOut && c.Obs.dirs != nil && !responds(c.View, c.Obs, p.Name)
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
		gone := c.View.Lost(p.Name) || c.View.RegionRemoved(p.Name)
		away := (resumes || hook) && c.unreachable(p.Name)
		cannotResume := resumes && c.View.PreHookFailed(c.Dep.App, p.Name)
		if skip := gone || away || cannotResume; p.Name != c.Dep.Home && (skip || c.mayGoWithout(p)) {
			c.propose(raftfsm.TypeRegionSkip, raftfsm.RegionSkip{ID: c.Dep.ID, Region: p.Name})
		}
	}
}

// rejoinRegions adds the skipped regions that have returned, and reports whether there are any.
func (c *Deciding) rejoinRegions() (returned bool) {
	for _, region := range c.Dep.SkippedRegions {
		if c.View.MayRejoin(c.Dep, region) && responds(c.View, c.Obs, region) && !c.reportsEmpty(region) {
			c.propose(raftfsm.TypeRegionRejoin, raftfsm.RegionRejoin{ID: c.Dep.ID, Region: region})
			returned = true
		}
	}
	return returned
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
	c.end(starling.PhaseCancelled, ending{cause: starling.CausePreempted, reason: reason}, c.tally())
	return true
}

// mayGoWithout reports whether a deployment skips a region although it is no rollback or order.
func (c *Deciding) mayGoWithout(p starling.Placing) bool {
	if c.goal == nil || c.Dep.Order != "" || c.Dep.RollbackOf != "" {
		return false
	}
	if c.unreachable(p.Name) {
		return (c.skipRequested() || c.isEmpty(p.Name)) && c.hasReachableTargets()
	}
	// Its caches may be broken.
	late := !p.Placed && c.Obs.since(c.Dep.PhaseAt) >= bounds.RegionSeenWithin
	return late && c.reportsEmpty(p.Name) && c.occupiedRegionsPlaced()
}

// skipRequested reports whether the deployment, or one that is queued behind it, has SkipUnreachable.
func (c *Deciding) skipRequested() bool {
	return slices.ContainsFunc(c.View.ActiveOf(c.Dep.App), func(d *starling.Deployment) bool { return d.SkipUnreachable })
}

// reportsEmpty reports whether a region has said that the deployment concerns none of its machines.
func (c *Deciding) reportsEmpty(region string) bool {
	r, ok := c.fullReport(region)
	n := &r.Counts
	return ok && n.Target+n.Absent+n.Leaving.Target+n.AbsentLeaving+n.Cordoned == 0
}

// isEmpty reports whether the app had no machine in a region when that last reported.
func (c *Deciding) isEmpty(region string) bool {
	if _, reported := c.fullReport(region); reported {
		return c.reportsEmpty(region)
	}
	rel, released := c.View.Release(c.Dep.App)
	if !released || slices.Contains(rel.EmptyRegions, region) {
		return true
	}
	return rel.Deploy.ExcludesRegion(region)
}

// emptyRegions returns the value of Release.EmptyRegions.
func (c *Deciding) emptyRegions() []string {
	names := slices.Clone(c.Dep.SkippedRegions)
	for _, p := range c.Dep.Regions {
		names = append(names, p.Name)
	}
	slices.Sort(names)
	return slices.DeleteFunc(names, func(region string) bool { return !c.isEmpty(region) })
}

// hasReachableTargets reports whether skipping the unreachable regions leaves a machine to deploy to.
func (c *Deciding) hasReachableTargets() bool {
	return slices.ContainsFunc(c.Dep.Regions, func(p starling.Placing) bool {
		r, ok := c.fullReport(p.Name)
		return ok && r.Counts.Target > 0 && !c.unreachable(p.Name)
	})
}

func (c *Deciding) occupiedRegionsPlaced() bool {
	awaited := func(p starling.Placing) bool { return !p.Placed && !c.reportsEmpty(p.Name) }
	return c.hasReachableTargets() && !slices.ContainsFunc(c.Dep.Regions, awaited)
}

// whyUnreachable says how to deploy without the unreachable regions that hold the deployment.
func (c *Deciding) whyUnreachable() []string {
	var held []string
	for _, p := range c.countedRegions() {
		if c.unreachable(p.Name) && (p.Placed || takesAll(c.Dep)) {
			held = append(held, p.Name)
		}
	}
	if len(held) > 0 && c.Dep.IsBuild() {
		return []string{"To continue without " + Named(held, "") + ", build again with `--skip-unreachable`."}
	}
	if len(held) == 0 || c.Dep.Order != "" || !c.hasReachableTargets() {
		return nil
	}
	return []string{"To continue without " + Named(held, "") + ", deploy again with `--skip-unreachable`. A skipped region catches up when it returns."}
}

// countedRegions lists the regions whose machines count: those that take part and are not skipped, and the leaving ones
// while they answer. A leaving region needs no artifact, so it is returned as placed.
func (c *Deciding) countedRegions() []starling.Placing {
	out := slices.Clip(c.Dep.Regions)
	if slices.ContainsFunc(out, c.skips) {
		out = slices.DeleteFunc(slices.Clone(out), c.skips)
	}
	for _, name := range c.Dep.LeavingRegions {
		if c.answers(name) {
			out = append(out, starling.Placing{Name: name, Placed: true})
		}
	}
	return out
}

// answers reports whether a region has reported recently, or its first report can still be expected.
func (c *Deciding) answers(region string) bool {
	if r, ok := c.report(region); ok {
		return c.Obs.since(r.At) < bounds.RegionSeenWithin
	}
	if c.Obs.since(c.Obs.Since) < bounds.RegionSeenWithin { // a new leader does not have every region's report yet
		return true
	}
	return c.expectsReport(region)
}

// expectsReport reports whether a region is reachable and the phase has only just begun.
func (c *Deciding) expectsReport(region string) bool {
	reachable := region == c.Dep.Home
	if !reachable && c.Obs.dirs != nil {
		st, _ := c.Obs.dirs.Status(region, c.Obs.Now)
		reachable = st.Seen
	}
	return reachable && c.Obs.since(c.Dep.PhaseAt) < bounds.RegionSeenWithin
}

// HomesOfExcludingApps lists the homes of the apps whose releases this region does not hold.
func HomesOfExcludingApps(v raftfsm.View) []string {
	var out []string
	for _, g := range v.Goals() {
		if !g.Artifact.IsZero() && !slices.Contains(out, g.Home) && !placement.KeepsReleases(g, v.Releases(g.App), v.Region()) {
			out = append(out, g.Home)
		}
	}
	return out
}
