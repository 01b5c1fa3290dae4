package raftfsm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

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
	return slices.Contains(d.SkippedRegions, region) && d.Order == "" && d.RollbackOf == "" && !finishing && !v.Lost(region) && !v.RegionRemoved(region)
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
	case len(ownRegions(&d, []string{p.Region})) > 0: // as the only one that remained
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
