package raftfsm

import (
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// The commands that let deployments continue without a region.
const (
	TypeConvergenceEnable Type = "convergence.enable"
	TypeRegionSkip        Type = "deployment.skip_region"
)

// ConvergenceEnable only raises the level to LevelConvergence, from which deployments record the regions that were
// taken over, and changes of artifacts' claims are sent to other regions.
type ConvergenceEnable struct{}

func (*tx) convergenceEnable(*ConvergenceEnable) (Result, error) { return Result{}, nil }

// RegionSkip stops a deployment from waiting for a region. Its machines stay held if a pre hook has not run there. Result: Deployment.
type RegionSkip struct {
	ID     string `json:"id"`
	Region string `json:"region"`
}

func (t *tx) regionSkip(p *RegionSkip) (Result, error) {
	r, err := t.running(p.ID)
	if err != nil {
		return Result{}, err
	}
	d := *r.rec
	if p.Region == t.region || d.Order == starling.OrderCatchUp || len(ownRegions(&d, []string{p.Region})) == 0 {
		return Result{}, fmt.Errorf("%w: deployment %s cannot skip region %.80q", starling.ErrConflict, d.ID, p.Region)
	}
	if t.removeRegion(&d, p.Region); d.Order != "" && (View{reader: t.reader}).PreHookFailed(d.App, p.Region) && !stopsApp(d.Order) {
		d.HeldRegions = append(slices.Clip(d.HeldRegions), p.Region)
	}
	d.Hooks = slices.Clone(d.Hooks)
	for i := range d.Hooks {
		if h := &d.Hooks[i]; h.Region == p.Region && !h.Ended() {
			h.State, h.Lease = starling.HookDropped, 0
		}
	}
	t.putDeployment(r, &d)
	return Result{Deployment: &d}, nil
}

// removeRegion takes a region out of a deployment, which keeps its home if no other remains.
func (t *tx) removeRegion(d *starling.Deployment, region string) {
	if t.meta.Level >= LevelConvergence && len(ownRegions(d, []string{region})) > 0 {
		markSkipped(d, region)
	}
	d.Regions = slices.DeleteFunc(slices.Clone(d.Regions), func(p starling.Placing) bool { return p.Name == region })
	d.Times = slices.DeleteFunc(slices.Clone(d.Times), func(x starling.RegionTimes) bool { return x.Region == region })
	dropOmitted(d, region)
	if len(d.Regions) == 0 {
		dropOmitted(d, t.region)
		d.Regions = []starling.Placing{{Name: t.region}}
	}
}

func markSkipped(d *starling.Deployment, region string) {
	if i, found := slices.BinarySearch(d.SkippedRegions, region); !found {
		d.SkippedRegions = slices.Insert(slices.Clone(d.SkippedRegions), i, region)
	}
}

// skipLost records the regions that a new deployment would affect if they had not been taken over.
func (t *tx) skipLost(d *starling.Deployment, regions []string) {
	if t.meta.Level < LevelConvergence {
		return
	}
	specs := t.runningSpecs(d.App)
	if !stopsApp(d.Order) {
		specs = append(specs, &d.Spec.Deploy)
	}
	for _, region := range regions {
		affected := slices.ContainsFunc(specs, func(s *starling.DeploySpec) bool { return !s.ExcludesRegion(region) })
		if affected && region != t.region && t.lost(region) {
			markSkipped(d, region)
		}
	}
}

// StripSkips removes from a batch what servers below LevelConvergence would drop, and reports whether there was anything.
func StripSkips(m *starling.Mirror) (stripped bool) {
	for _, d := range m.Deployments {
		if d != nil && len(d.SkippedRegions) > 0 {
			d.SkippedRegions, stripped = nil, true
		}
	}
	for _, r := range m.Releases {
		if r != nil && len(r.MissedHooks) > 0 {
			r.MissedHooks, stripped = nil, true
		}
	}
	return stripped
}

// unreachableOf lists the regions that have not confirmed d: the skipped ones, and those of silent that it affects.
func unreachableOf(d *starling.Deployment, silent []string) []string {
	all := slices.Sorted(slices.Values(append(ownRegions(d, silent), d.SkippedRegions...)))
	return slices.DeleteFunc(all, func(region string) bool { return slices.Contains(d.HeldRegions, region) })
}

// noteEmpty returns the regions of d that have no machine of its app. One that was skipped only for that reason is not
// recorded as unreachable.
func noteEmpty(d *starling.Deployment, p *Advance) (empty []string) {
	for _, region := range slices.Compact(slices.Sorted(slices.Values(p.EmptyRegions))) {
		if slices.Contains(d.SkippedRegions, region) || len(ownRegions(d, []string{region})) > 0 {
			empty = append(empty, region)
		}
	}
	d.UnreachableRegions = slices.DeleteFunc(d.UnreachableRegions, func(region string) bool {
		return slices.Contains(empty, region) && !slices.Contains(p.Unreachable, region)
	})
	return empty
}

// StripSkipRequests removes from a batch what servers below LevelSkipUnreachable would drop, and reports whether there was anything.
func StripSkipRequests(m *starling.Mirror) (stripped bool) {
	for _, d := range m.Deployments {
		if d != nil && d.SkipUnreachable {
			d.SkipUnreachable, stripped = false, true
		}
	}
	return stripped
}
