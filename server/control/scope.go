package control

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// fetchersOf lists the regions whose caches hold the artifact of a deployment. The home is always
// one: it runs the deployment's hooks, reads the manifest, and supplies regions that are added later.
func fetchersOf(d *starling.Deployment) []string {
	out := []string{d.Home}
	for _, p := range d.Regions {
		if p.Name != d.Home {
			out = append(out, p.Name)
		}
	}
	return out
}

// needsArtifact reports whether a region fetches the artifact and the drafts of a deployment. It does
// if the deployment lists it, whatever the targets say: an older home waits for every region.
func needsArtifact(d *starling.Deployment, region string) bool {
	spec := &d.Spec.Deploy
	return region == d.Home || TakesPart(d, region) || spec.Targets != starling.StoppedTargets && !spec.ExcludesRegion(region)
}

// keepsReleases reports whether a region holds an app's goal and the releases kept for rollback, which are given
// newest first. A stopped app's releases stay in the regions where it would restart.
func keepsReleases(g *starling.Goal, releases []*starling.Release, region string) bool {
	spec := &g.Deploy
	for _, r := range releases {
		if spec.Targets != starling.StoppedTargets {
			break
		}
		spec = &r.Deploy
	}
	if spec.Targets == starling.StoppedTargets { // there is no release to start
		return region == g.Home
	}
	return region == g.Home || !spec.ExcludesRegion(region)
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
		return c.Obs.since(r.At) < RegionSeenWithin
	}
	if c.Obs.since(c.Obs.Since) < RegionSeenWithin { // a new leader does not have every region's report yet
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
	return reachable && c.Obs.since(c.Dep.PhaseAt) < RegionSeenWithin
}

// HomesOfExcludingApps lists the homes of the apps whose releases this region does not hold.
func HomesOfExcludingApps(v raftfsm.View) []string {
	var out []string
	for _, g := range v.Goals() {
		if !g.Artifact.IsZero() && !slices.Contains(out, g.Home) && !keepsReleases(g, v.Releases(g.App), v.Region()) {
			out = append(out, g.Home)
		}
	}
	return out
}
