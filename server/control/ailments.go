package control

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/cell"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/rollout/blame"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// Bounds on the ailments that a region sends to other regions in each response, about once a second.
const (
	MaxToldAilments    = 64 // those that affect the most machines are sent
	MaxToldSamples     = 3
	MaxToldReasonBytes = 240
)

// inheritAilmentsWithin is how long a new leader takes the beginning of an ailment from the machines. It sees later ones
// begin itself, and so does not depend on their clocks.
const inheritAilmentsWithin = time.Minute

// ailmentBoard records when each app became unhealthy in this region. The leader keeps it in memory for one term.
type ailmentBoard struct {
	mu    sync.Mutex
	since map[string]time.Time // by app
}

// OwnAilments lists the apps that are unhealthy on this region's machines after their deployment, sorted by name. The
// list is derived from machine reports and never committed to the log.
func (r *LeaderState) OwnAilments(v raftfsm.View, now time.Time) []starling.Ailment {
	return r.ailmentsOf(v, "", now)
}

// ailmentsOf is OwnAilments for only one app, unless that is empty.
func (r *LeaderState) ailmentsOf(v raftfsm.View, only string, now time.Time) []starling.Ailment {
	var out []starling.Ailment
	for _, app := range r.Cells.unhealthyApps(r.requests.apps(v)) {
		if only != "" && app != only {
			continue
		}
		g, ok := v.Goal(app)
		if !ok || g.Artifact.IsZero() {
			continue
		}
		g = g.In(r.Conf.Region)
		fleet := r.Cells.Count(g, now)
		sick := fleet.Ailing
		// A deployment in progress reports its failed machines itself.
		if d, ok := v.Deployment(g.Deployment); fleet.Counts.Failed > 0 && (!ok || d.Phase.Terminal()) {
			sick = sick.Add(&starling.Ailing{Machines: fleet.Counts.Failed, Samples: fleet.Counts.Samples})
		}
		requests := r.requests.check(v, g, fleet.Traffic, now)
		if sick = cmp.Or(sick, requests); sick == nil {
			continue
		}
		a := starling.Ailment{
			App: app, Region: r.Conf.Region, Deployment: g.Deployment, Generation: g.Generation, Artifact: g.Artifact,
			Machines: sick.Machines, Targets: fleet.Counts.Target, Samples: sick.Samples,
			Excused: requests == nil && releaseExcused(v, g, &fleet),
		}
		if now.Sub(r.Since) < inheritAilmentsWithin && fleet.UnhealthySince.Before(r.Since) {
			a.Since = fleet.UnhealthySince
		}
		if d := r.Cells.reverting(v, app); d != nil { // the goal already names the previous release, which is not at fault
			a.Deployment, a.Generation, a.Artifact = d.ID, d.Generation, d.Artifact
		} else if rel, ok := v.Release(app); ok && switching(v, g) && onlyPreviousFails(g, fleet.Ailing, fleet.Traffic) { // as during a hotfix
			a.Deployment, a.Generation, a.Artifact = rel.Deployment, rel.Generation, rel.Artifact
		}
		out = append(out, a)
	}
	r.ailments.setSince(out, only, now)
	return out
}

// onlyPreviousFails reports whether all problems during a rollout are on machines that have yet to switch.
func onlyPreviousFails(g *starling.Goal, ailing *starling.Ailing, report *starling.TrafficReport) bool {
	if t := report.Of(g.Deployment); requestsFail(t.Recent, t.AllBefore()) {
		return false
	}
	return ailing == nil || !slices.ContainsFunc(ailing.Samples, func(s starling.FailureSample) bool { return !s.ConcernsPrevious() })
}

// beingReplaced reports whether a rollout is replacing the ailing release, which a rollback would restore.
func beingReplaced(v raftfsm.View, a *starling.Ailment) bool {
	g, ok := v.Goal(a.App)
	return ok && g.Deployment != a.Deployment && switching(v, g)
}

// setSince fills in when each app became unhealthy, unless an earlier time is set, and forgets apps that have recovered.
func (b *ailmentBoard) setSince(all []starling.Ailment, only string, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	since := make(map[string]time.Time, len(all))
	if only != "" { // the other apps were not examined
		maps.Copy(since, b.since)
		delete(since, only)
	}
	for i := range all {
		at := starling.Earliest(all[i].Since, cmp.Or(b.since[all[i].App], now.UTC()))
		since[all[i].App], all[i].Since = at, at
	}
	b.since = since
}

// ToldAilments returns this region's ailments, truncated for sending to other regions.
func (r *LeaderState) ToldAilments(v raftfsm.View, now time.Time) []starling.Ailment {
	all := r.OwnAilments(v, now)
	slices.SortStableFunc(all, func(a, b starling.Ailment) int { return cmp.Compare(b.Machines, a.Machines) })
	all = boundAilments(all, r.Conf.Region)
	for i := range all {
		all[i].Privacy = v.PrivacyKey(all[i].App)
	}
	return all
}

// AllAilments lists the ailments of all regions, sorted by app and region.
func (r *LeaderState) AllAilments(v raftfsm.View, now time.Time) []starling.Ailment {
	out := r.mergedAilments(v, now)
	for i := range out {
		switch d, known := v.Deployment(out[i].Deployment); {
		case known && !restoredFor(v, d).IsZero():
			out[i].Reverting = true
		case known && warmingUp(&d.Spec.Deploy, d.EndedAt, now) && blame.OnlyTimeouts(out[i].Samples), beingReplaced(v, &out[i]):
		case !out[i].Excused && !blame.OnlyMachineFaults(out[i].Samples):
			out[i].Rollback = v.RollbackCommand(out[i].App)
		}
	}
	return out
}

// mergedAilments is AllAilments without the rollback commands.
func (r *LeaderState) mergedAilments(v raftfsm.View, now time.Time) []starling.Ailment {
	out := append(r.OwnAilments(v, now), ofCurrentApps(v, r.Dirs.ailments(now))...)
	slices.SortFunc(out, func(a, b starling.Ailment) int {
		return cmp.Or(cmp.Compare(a.App, b.App), cmp.Compare(a.Region, b.Region))
	})
	return out
}

// unhealthyApps returns the sorted names of apps with unhealthy or failed machines or failed requests in any accepted report,
// together with others.
func (b *CellBoard) unhealthyApps(others []string) []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	found := map[string]bool{}
	for _, app := range others {
		found[app] = true
	}
	for _, c := range b.cells {
		for _, e := range c.accepted {
			maps.Copy(found, e.unhealthy)
		}
	}
	return slices.Sorted(maps.Keys(found))
}

// unhealthyAfter updates a relay's unhealthy apps by its next report, which may hold only changes. old is nil before the first.
func unhealthyAfter(old *cellEntry, next *rpc.CellReport) map[string]bool {
	apps := map[string]bool{}
	if old != nil && next.Base != 0 {
		maps.Copy(apps, old.unhealthy)
	}
	for _, app := range next.Gone {
		delete(apps, app)
	}
	for i := range next.Apps {
		if a := &next.Apps[i]; len(apps) < rpc.MaxCellApps && (a.Ailing != nil || a.Counts.Failed > 0 || hasErrors(a.Traffic)) {
			apps[a.App] = true
		} else {
			delete(apps, a.App)
		}
	}
	return apps
}

// Problems returns failure messages by machine name. Each cell reports only a few samples.
func (b *CellBoard) Problems(v raftfsm.View) map[string]string {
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
				if _, staged := starling.StagedApp(a.App); staged || len(samples) == 0 || AppRefOf(v, a.App).Follows(a.Generation) {
					continue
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

// boundAilments truncates the ailments exchanged between regions. Both sender and receiver apply it.
func boundAilments(all []starling.Ailment, region string) []starling.Ailment {
	out := slices.Clone(all[:min(len(all), MaxToldAilments)])
	for i := range out {
		a := &out[i]
		a.Region, a.Machines, a.Targets = region, max(0, a.Machines), max(0, a.Targets)
		a.Samples = boundSamples(a.Samples[:min(len(a.Samples), MaxToldSamples)], region, MaxToldReasonBytes)
	}
	return out
}

// boundSamples truncates reported failure samples and sets their region.
func boundSamples(all []starling.FailureSample, region string, reasonBytes int) []starling.FailureSample {
	out := slices.Clone(all[:min(len(all), starling.MaxFailureSamples)])
	for i := range out {
		f := &out[i]
		f.Region, f.Node = region, starling.Clip(f.Node, 63)
		f.Reason, f.Parts = starling.ClipReason(f.Reason, f.Parts, reasonBytes)
		f.Cause, f.Fault = cell.ClipCode(f.Cause), cell.ClipCode(f.Fault)
	}
	return out
}

// ailments lists the ailments of the other regions seen within RegionSeenWithin.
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
