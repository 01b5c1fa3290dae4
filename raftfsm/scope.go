package raftfsm

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Scope divides the regions of a deployment that has no goal yet into Regions, LeavingRegions and
// ExcludedRegions, as a submission would now.
func (v View) Scope(d *starling.Deployment) { v.scope(d) }

// scope runs at submission and again when the goal is made, because deployments that end in
// between can change where the app runs, and with that the targets of a rollback or an order.
func (r reader) scope(d *starling.Deployment) {
	names := slices.DeleteFunc(slices.Concat(d.LeavingRegions, d.ExcludedRegions), r.lost)
	placings := map[string]starling.Placing{}
	for _, p := range d.Regions {
		names, placings[p.Name] = append(names, p.Name), p
	}
	names = append(names, d.Home)
	slices.Sort(names)
	running := r.runningSpecs(d.App)
	runs := func(region string) bool {
		return slices.ContainsFunc(running, func(s *starling.DeploySpec) bool { return !s.ExcludesRegion(region) })
	}
	targeted := func(region string) bool {
		if stopsApp(d.Order) { // the home opens the gate, so the order succeeds even if the app's regions are down
			return region == d.Home || len(running) == 0 || runs(region)
		}
		return !d.Spec.Deploy.ExcludesRegion(region)
	}
	nowhere := !slices.ContainsFunc(names, targeted)
	d.Regions, d.LeavingRegions, d.ExcludedRegions = nil, nil, nil
	for _, name := range slices.Compact(names) {
		switch {
		case targeted(name), nowhere && name == d.Home: // a deployment has at least one region
			p := placings[name]
			p.Name = name
			d.Regions = append(d.Regions, p)
		case runs(name):
			d.LeavingRegions = append(d.LeavingRegions, name)
		default:
			d.ExcludedRegions = append(d.ExcludedRegions, name)
		}
	}
}

// runningSpecs returns the specs under which machines may be running an app: those of its goal
// and of its newest release, unless they stop it.
func (r reader) runningSpecs(app string) []*starling.DeploySpec {
	var out []*starling.DeploySpec
	if g := get[starling.Goal](r, tableGoals, byID, strKey(app)); g != nil && !g.rec.Artifact.IsZero() {
		out = append(out, &g.rec.Deploy)
	}
	if rel := r.release(app); rel != nil {
		out = append(out, &rel.Deploy)
	}
	return slices.DeleteFunc(out, func(s *starling.DeploySpec) bool { return s.Targets == starling.StoppedTargets })
}

// Excludes reports whether neither an app's goal nor its newest release lets it run in a region.
// It is false for an app that runs nowhere.
func (v View) Excludes(app, region string) bool {
	specs := v.runningSpecs(app)
	return len(specs) > 0 && !slices.ContainsFunc(specs, func(s *starling.DeploySpec) bool { return !s.ExcludesRegion(region) })
}

// omits reports whether d lists a region as leaving or excluded.
func omits(d *starling.Deployment, region string) bool {
	return slices.Contains(d.LeavingRegions, region) || slices.Contains(d.ExcludedRegions, region)
}

// dropOmitted removes a region from the leaving and excluded regions of d.
func dropOmitted(d *starling.Deployment, region string) {
	is := func(name string) bool { return name == region }
	d.LeavingRegions = slices.DeleteFunc(slices.Clone(d.LeavingRegions), is)
	d.ExcludedRegions = slices.DeleteFunc(slices.Clone(d.ExcludedRegions), is)
}
