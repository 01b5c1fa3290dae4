package control

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// Bounds of what a region tells others with each answer, about once a second.
const (
	MaxToldAilments    = 64 // those with most machines
	MaxToldSamples     = 3
	MaxToldReasonBytes = 240
)

// ailmentBoard remembers since when apps are not well in this region. It lives in a leader's
// memory, for one term.
type ailmentBoard struct {
	mu    sync.Mutex
	since map[string]time.Time // by app
}

// OwnAilments lists the apps that are not well on machines of this region though their deployments
// went well, by name. Nothing of that is committed: machines' reports say it anew at any time.
func (r *LeaderState) OwnAilments(v raftfsm.View, now time.Time) []starling.Ailment {
	var out []starling.Ailment
	for _, app := range r.Cells.ill() {
		g, ok := v.Goal(app)
		if !ok || g.Artifact.IsZero() || len(out) >= starling.MaxAilments {
			continue
		}
		g = g.In(r.Conf.Region)
		fleet := r.Cells.Count(g, now)
		sick := fleet.Ailing
		// While a deployment is under way, it tells itself of machines that fail.
		if d, ok := v.Deployment(g.Deployment); fleet.Counts.Failed > 0 && (!ok || d.Phase.Terminal()) {
			sick = sick.Add(&starling.Ailing{Machines: fleet.Counts.Failed, Samples: fleet.Counts.Samples})
		}
		if sick == nil {
			continue
		}
		out = append(out, starling.Ailment{
			App: app, Region: r.Conf.Region, Deployment: g.Deployment, Generation: g.Generation, Artifact: g.Artifact,
			Machines: sick.Machines, Targets: fleet.Counts.Target, Samples: sick.Samples,
		})
	}
	r.ailments.date(out, now)
	return out
}

// date adds since when each app is not well.
func (b *ailmentBoard) date(all []starling.Ailment, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	since := make(map[string]time.Time, len(all))
	for i := range all {
		at, ok := b.since[all[i].App]
		if !ok {
			at = now.UTC()
		}
		since[all[i].App], all[i].Since = at, at
	}
	b.since = since
}

// ToldAilments is what other regions hear of this one's.
func (r *LeaderState) ToldAilments(v raftfsm.View, now time.Time) []starling.Ailment {
	all := r.OwnAilments(v, now)
	slices.SortStableFunc(all, func(a, b starling.Ailment) int { return cmp.Compare(b.Machines, a.Machines) })
	return boundAilments(all, r.Conf.Region)
}

// AllAilments lists those of all regions, by app and region.
func (r *LeaderState) AllAilments(v raftfsm.View, now time.Time) []starling.Ailment {
	out := append(r.OwnAilments(v, now), r.Dirs.ailments(now)...)
	slices.SortFunc(out, func(a, b starling.Ailment) int {
		return cmp.Or(cmp.Compare(a.App, b.App), cmp.Compare(a.Region, b.Region))
	})
	return out
}

// ill names the apps of which any report that counts says that machines are not well, in order.
func (b *CellBoard) ill() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	found := map[string]bool{}
	for _, c := range b.cells {
		for _, e := range c.accepted {
			for i := range e.Apps {
				if a := &e.Apps[i]; a.Ailing != nil || a.Counts.Failed > 0 {
					found[a.App] = true
				}
			}
		}
	}
	return slices.Sorted(maps.Keys(found))
}

// Problems returns what cells have named of some machines, by machine: a few of each cell.
func (b *CellBoard) Problems() map[string]string {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := map[string]string{}
	for _, c := range b.cells {
		for _, e := range c.accepted {
			for i := range e.Apps {
				a := &e.Apps[i]
				samples := a.Counts.Samples
				if a.Ailing != nil {
					samples = slices.Concat(samples, a.Ailing.Samples)
				}
				for _, f := range samples {
					if out[f.Node] == "" {
						out[f.Node] = ProblemText(a.App, f.Reason)
					}
				}
			}
		}
	}
	return out
}

func ProblemText(app, reason string) string {
	return starling.Clip(app+": "+reason, starling.MaxReasonBytes)
}

// boundAilments bounds what a region tells others, on both sides.
func boundAilments(all []starling.Ailment, region string) []starling.Ailment {
	out := slices.Clone(all[:min(len(all), MaxToldAilments)])
	for i := range out {
		a := &out[i]
		a.Region, a.Machines, a.Targets = region, max(0, a.Machines), max(0, a.Targets)
		a.Samples = boundSamples(a.Samples[:min(len(a.Samples), MaxToldSamples)], region, MaxToldReasonBytes)
	}
	return out
}

// boundSamples bounds what others say of machines.
func boundSamples(all []starling.FailureSample, region string, reasonBytes int) []starling.FailureSample {
	out := slices.Clone(all[:min(len(all), starling.MaxFailureSamples)])
	for i := range out {
		f := &out[i]
		f.Region, f.Node, f.Reason = region, starling.Clip(f.Node, 63), starling.Clip(f.Reason, reasonBytes)
	}
	return out
}

// ailments lists those of the other regions that were heard of late.
func (d *Directories) ailments(now time.Time) []starling.Ailment {
	d.mu.Lock()
	defer d.mu.Unlock()
	var out []starling.Ailment
	for _, n := range d.regions {
		if now.Sub(n.seen) < RegionSeenWithin {
			out = append(out, n.directory.Ailments...)
		}
	}
	return out
}
