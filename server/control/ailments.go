package control

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/rollout/blame"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/bounds"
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
	for _, app := range r.Cells.UnhealthyApps(r.requests.apps(v)) {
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
		if d := r.reverting(v, app); d != nil { // the goal already names the previous release, which is not at fault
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

// MachineProblems returns failure messages by machine name, except those about a deleted app whose name was reused.
func (r *LeaderState) MachineProblems(v raftfsm.View) map[string]string {
	return r.Cells.Problems(func(app string, g starling.Generation) bool { return AppRefOf(v, app).Follows(g) })
}

// ToldAilments returns this region's ailments, truncated for sending to other regions.
func (r *LeaderState) ToldAilments(v raftfsm.View, now time.Time) []starling.Ailment {
	all := r.OwnAilments(v, now)
	slices.SortStableFunc(all, func(a, b starling.Ailment) int { return cmp.Compare(b.Machines, a.Machines) })
	all = bounds.Ailments(all, r.Conf.Region)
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
	out := append(r.OwnAilments(v, now), ofCurrentApps(v, r.Dirs.Ailments(now))...)
	slices.SortFunc(out, func(a, b starling.Ailment) int {
		return cmp.Or(cmp.Compare(a.App, b.App), cmp.Compare(a.Region, b.Region))
	})
	return out
}
