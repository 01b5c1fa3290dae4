package control

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// Explain fills in w with the home leader's view of a deployment in progress. It reads w.Links.
// If it sets w.Brief, that covers only the first sentences of w.Answer, and the caller must add the others.
func (r *LeaderState) Explain(v raftfsm.View, d *starling.Deployment, w *starling.Why, now time.Time) {
	c := r.look(v, d, now)
	w.WaitsFor = append(w.WaitsFor, c.waits()...)
	in := &AnswerInput{Nodes: r.nodes(), links: w.Links, line: &r.Line, failedOn: r.Workers.failedOn(d.ID), heard: r.Builds.of(d.ID, d.Lease), Regions: func(name string) (starling.RegionStatus, bool) {
		return r.Dirs.Status(name, c.Obs.Now)
	}}
	w.Answer = c.answer(in)
	in.brief = true
	if brief := c.answer(in); !slices.Equal(brief, w.Answer) {
		w.Brief = brief
	}
	w.Answer = append(w.Answer, r.whyCaches(d)...)
	if cache, problem := r.Caches.failure(d.Artifact); cache != "" {
		w.Answer = append(w.Answer, fmt.Sprintf("Cache %s lacks files of the artifact: %s.", cache, problem))
	}
	for i := range w.Regions {
		if told, ok := c.report(w.Regions[i].Name); ok {
			x, n := &w.Regions[i], told.Counts
			x.Heard, x.SilentMS, x.Bytes = true, max(0, c.Obs.Now.Sub(told.At).Milliseconds()), told.Bytes
			x.Target, x.Staged, x.Healthy, x.Failed = n.Target, n.Staged, n.Healthy, n.Failed
		}
	}
}

// look returns a Deciding for a deployment homed here. It is for status queries only, not for decisions.
func (r *LeaderState) look(v raftfsm.View, d *starling.Deployment, now time.Time) *Deciding {
	return &Deciding{View: v, Dep: withPresentWait(d, r.waits.Load()), goal: goalOf(v, d), Obs: &Observations{
		Now: now, Reports: map[string]map[string]Report{reportName(d): r.HomeReports.Of(reportName(d))}, Workers: r.LiveWorkers(), Zone: r.zones.find,
		Since: r.Since, dirs: r.Dirs, conflicts: r.Conflicts, workers: &r.Workers, brokenWorkers: r.brokenWorkers(now),
	}}
}

// waits lists what a deployment under way waits for.
func (c *Deciding) waits() []string {
	out := slices.DeleteFunc(c.missing(), func(s string) bool { return s == "" })
	if c.Dep.Paused {
		out = append(out, "it is paused")
	}
	return out
}

// Live returns a copy of d with what the regions last reported.
func (r *LeaderState) Live(v raftfsm.View, d *starling.Deployment, now time.Time) *starling.Deployment {
	c := r.look(v, d, now)
	out := *c.Dep
	sum := c.tally()
	if sum.known {
		out.Machines, out.Bytes = sum.counts, sum.bytes
	}
	out.WaitsFor, out.UnreachableRegions = c.waits(), c.unreachableRegions()
	if cache, problem := r.Caches.failure(d.Artifact); cache != "" {
		out.WaitsFor = append(out.WaitsFor, fmt.Sprintf("cache %s lacks files: %s", cache, problem))
	}
	out.Times = c.times()
	if d.Phase == starling.PhaseBuilding {
		out.Times = withUpload(out.Times, d, r.Drafts.uploadAt(d))
	}
	out.Regions = slices.Clone(d.Regions)
	for i := range out.Regions {
		r, ok := c.report(out.Regions[i].Name)
		if ok && !out.Regions[i].Placed {
			out.Regions[i].ChunksDone, out.Regions[i].ChunksTotal = r.Placing.ChunksDone, r.Placing.ChunksTotal
		}
		if len(r.Progress) > 0 {
			out.Fleet = append(out.Fleet, starling.FleetProgress{Region: r.Region, Progress: r.Progress, FetchMS: r.Fetch.Quantiles()})
		}
	}
	return &out
}

// Frozen describes the freeze that blocks a deployment homed here, or returns "" if none does.
func (r *LeaderState) Frozen(v raftfsm.View, d *starling.Deployment, now time.Time) string {
	return r.look(v, d, now).frozen()
}

// windows adds the bake time and health window of the step that is ending to the deployment's totals. The health
// window counts only if a machine waited for it: a wave may be empty, and machines that already run the release are
// healthy at once.
func (c *Deciding) windows(healthy int, bake time.Duration) starling.Windows {
	bake = max(bake, c.measured())
	w := c.Dep.AppTime.Windows
	window := c.Dep.Spec.Deploy.HealthWindow()
	if healthy > w.Healthy && c.Obs.Now.Sub(c.Dep.WaveAt) >= window+bake && !c.runsAlready() {
		w.WindowsMS += window.Milliseconds()
	}
	w.WindowsMS += bake.Milliseconds()
	w.Healthy = healthy
	return w
}

// runsAlready reports whether the deployment redeploys the app's current release.
func (c *Deciding) runsAlready() bool {
	r, ok := c.View.Release(c.Dep.App)
	return ok && c.Dep.Order == "" && r.Artifact == c.Dep.Artifact && reflect.DeepEqual(r.Deploy, c.Dep.Spec.Deploy)
}
