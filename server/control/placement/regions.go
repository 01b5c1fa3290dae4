package placement

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Fetchers lists the regions whose caches hold the artifact of a deployment. The home is always
// one: it runs the deployment's hooks, reads the manifest, and supplies regions that are added later.
func Fetchers(d *starling.Deployment) []string {
	out := []string{d.Home}
	for _, p := range d.Regions {
		if p.Name != d.Home {
			out = append(out, p.Name)
		}
	}
	return out
}

// needsArtifact reports whether a region fetches the artifact and the drafts of a deployment. It does
// if the deployment lists it, whatever the targets say.
func needsArtifact(d *starling.Deployment, region string) bool {
	spec := &d.Spec.Deploy
	return slices.Contains(Fetchers(d), region) || spec.Targets != starling.StoppedTargets && !spec.ExcludesRegion(region)
}

// KeepsReleases reports whether a region holds an app's goal and the releases kept for rollback, which are given
// newest first. A stopped app's releases stay in the regions where it would restart.
func KeepsReleases(g *starling.Goal, releases []*starling.Release, region string) bool {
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
