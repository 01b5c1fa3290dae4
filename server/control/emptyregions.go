package control

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// mayGoWithout reports whether a deployment skips a region although it is no rollback or order.
func (c *Deciding) mayGoWithout(p starling.Placing) bool {
	if c.goal == nil || c.Dep.Order != "" || c.Dep.RollbackOf != "" {
		return false
	}
	if c.unreachable(p.Name) {
		return (c.skipRequested() || c.isEmpty(p.Name)) && c.hasReachableTargets()
	}
	// Its caches may be broken.
	late := !p.Placed && c.Obs.since(c.Dep.PhaseAt) >= RegionSeenWithin
	return late && c.reportsEmpty(p.Name) && c.occupiedRegionsPlaced()
}

// skipRequested reports whether the deployment, or one that is queued behind it, has SkipUnreachable.
func (c *Deciding) skipRequested() bool {
	return slices.ContainsFunc(c.View.ActiveOf(c.Dep.App), func(d *starling.Deployment) bool { return d.SkipUnreachable })
}

// reportsEmpty reports whether a region has said that the deployment concerns none of its machines.
// Like isEmpty, it is false for an app without SkipsEmptyRegions.
func (c *Deciding) reportsEmpty(region string) bool {
	r, ok := c.fullReport(region)
	n := &r.Counts
	return ok && starling.SkipsEmptyRegions.AppliesTo(&c.Dep.Spec.Deploy) && n.Target+n.Absent+n.Leaving.Target+n.AbsentLeaving+n.Cordoned == 0
}

// isEmpty reports whether the app had no machine in a region when that last reported.
func (c *Deciding) isEmpty(region string) bool {
	if _, reported := c.fullReport(region); reported || !starling.SkipsEmptyRegions.AppliesTo(&c.Dep.Spec.Deploy) {
		return c.reportsEmpty(region)
	}
	rel, released := c.View.Release(c.Dep.App)
	if !released || slices.Contains(rel.EmptyRegions, region) {
		return true
	}
	return rel.Deploy.Targets != starling.StoppedTargets && rel.Deploy.ExcludesRegion(region)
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
