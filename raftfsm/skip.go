package raftfsm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// The commands that let deployments continue without a region.
const (
	TypeConvergenceEnable Type = "convergence.enable"
	TypeRegionSkip        Type = "deployment.skip_region"
)

// ConvergenceEnable occurs only in stored entries, where it raises the level in use.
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
	if t.meta.Level >= levelConvergence && len(ownRegions(d, []string{region})) > 0 {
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
	if t.meta.Level < levelConvergence {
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

// TypeRegionRejoin names the command RegionRejoin.
const TypeRegionRejoin Type = "deployment.rejoin_region"

// RegionRejoin lets a skipped region that has returned take part in a deployment again. Result: Deployment.
type RegionRejoin struct {
	ID     string `json:"id"`
	Region string `json:"region"`
}

// MayRejoin reports whether RegionRejoin is accepted. Rollbacks and orders do not wait for a region that they have skipped.
func (v View) MayRejoin(d *starling.Deployment, region string) bool {
	finishing := slices.ContainsFunc(d.Hooks, func(h starling.HookRun) bool { return h.Post })
	ordinary, gone := d.Order == "" && d.RollbackOf == "", v.Lost(region) || v.RegionRemoved(region)
	return slices.Contains(d.SkippedRegions, region) && ordinary && !finishing && !gone
}

func (t *tx) regionRejoin(p *RegionRejoin) (Result, error) {
	r, err := t.running(p.ID)
	if err != nil {
		return Result{}, err
	}
	d := *r.rec
	if !(View{reader: t.reader, meta: t.meta}).MayRejoin(&d, p.Region) {
		return Result{}, fmt.Errorf("%w: region %.80q cannot rejoin deployment %s", starling.ErrConflict, p.Region, d.ID)
	}
	d.SkippedRegions = slices.DeleteFunc(slices.Clone(d.SkippedRegions), func(name string) bool { return name == p.Region })
	switch {
	case len(ownRegions(&d, []string{p.Region})) > 0: // it was never removed, because it was the deployment's last region
	case d.Spec.Deploy.ExcludesRegion(p.Region):
		d.LeavingRegions = slices.Sorted(slices.Values(append(slices.Clip(d.LeavingRegions), p.Region)))
	default:
		d.Regions = append(slices.Clone(d.Regions), starling.Placing{Name: p.Region})
		slices.SortFunc(d.Regions, func(a, b starling.Placing) int { return strings.Compare(a.Name, b.Name) })
	}
	if d.Phase == starling.PhaseRollingOut {
		addPreHook(&d, p.Region)
	}
	t.putDeployment(r, &d)
	return Result{Deployment: &d}, nil
}

// addPreHook makes a region's pre hook due, unless it has run.
func addPreHook(d *starling.Deployment, region string) {
	d.Hooks = slices.Clone(d.Hooks)
	for _, due := range hooksDue(d, false) {
		switch h := d.Hook(due.Name()); {
		case due.Region != region || due.Scope != starling.HookRegion:
		case h == nil:
			d.Hooks = append(d.Hooks, due)
		case h.State == starling.HookDropped:
			h.State, h.Worker = starling.HookWaiting, ""
		}
	}
}
