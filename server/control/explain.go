package control

import (
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// Explain fills in w with the home leader's view of a deployment in progress. It reads w.Links.
// If it sets w.Brief, that covers only the first sentences of w.Answer, and the caller must add the others.
func (r *LeaderState) Explain(v raftfsm.View, d *starling.Deployment, w *starling.Why, now time.Time) {
	c := r.forQuery(v, d, now)
	waits := c.shownWaits()
	w.Waits, w.WaitsFor = publicWaits(waits), append(w.WaitsFor, missedTexts(waits)...)
	in := &AnswerInput{Nodes: r.nodes(), links: w.Links, line: &r.Line, failedOn: r.Workers.FailedOn(d.ID), heard: r.Builds.LastBeat(d.ID, d.Lease), Regions: func(name string) (starling.RegionStatus, bool) {
		return r.Dirs.Status(name, c.Obs.Now)
	}}
	w.Answer = c.answer(waits, in)
	in.brief = true
	if brief := c.answer(waits, in); !slices.Equal(brief, w.Answer) {
		w.Brief = brief
	}
	w.Answer = append(w.Answer, r.whyCaches(d)...)
	if cache, problem := r.Caches.Failure(d.Artifact); cache != "" {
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

// forQuery returns a Deciding for a deployment homed here. It is for status queries only, not for decisions.
func (r *LeaderState) forQuery(v raftfsm.View, d *starling.Deployment, now time.Time) *Deciding {
	return r.forQueries(v, now)(d)
}

// forQueries returns a function like forQuery, for many deployments.
func (r *LeaderState) forQueries(v raftfsm.View, now time.Time) func(*starling.Deployment) *Deciding {
	last := r.published.Load()
	shared := Observations{
		Now: now, Workers: r.LiveWorkers(), Zone: r.zones.find, Since: r.Since, cutOff: last.cutOff,
		dirs: r.Dirs, conflicts: r.Conflicts, workers: &r.Workers, brokenWorkers: r.brokenWorkers(now),
	}
	return func(d *starling.Deployment) *Deciding {
		obs := shared
		obs.Reports = map[string]map[string]Report{reportName(d): r.HomeReports.Of(reportName(d))}
		return &Deciding{View: v, Obs: &obs, Dep: withPresentVerdict(d, last.verdicts), goal: goalOf(v, d), timers: timersOf(d, last.timers)}
	}
}

// Waits returns a function that lists what an unfinished deployment waits for.
func (r *LeaderState) Waits(v raftfsm.View, now time.Time) func(*starling.Deployment) []starling.Wait {
	deciding := r.forQueries(v, now)
	return func(d *starling.Deployment) []starling.Wait { return publicWaits(deciding(d).shownWaits()) }
}

// Listed returns a function that copies an unfinished deployment, with its waits and, at its home, the present counts of machines.
func (r *LeaderState) Listed(v raftfsm.View, now time.Time) func(*starling.Deployment) *starling.Deployment {
	deciding := r.forQueries(v, now)
	return func(d *starling.Deployment) *starling.Deployment {
		c, out := deciding(d), *d
		if out.Waits = publicWaits(c.shownWaits()); d.Home == r.Conf.Region && c.sum().known {
			out.Machines = c.sum().counts
		}
		return &out
	}
}

// PlannedWaits lists what a deployment waits for, or would if it were submitted, and the approval and freeze that lie ahead of it.
func (r *LeaderState) PlannedWaits(v raftfsm.View, d *starling.Deployment, now time.Time) []starling.Wait {
	return publicWaits(r.forQuery(v, d, now).waitsAnd((*Deciding).notPassed, (*Deciding).approved, (*Deciding).notFrozen))
}

// Live returns a copy of d with what the regions last reported.
func (r *LeaderState) Live(v raftfsm.View, d *starling.Deployment, now time.Time) *starling.Deployment {
	c := r.forQuery(v, d, now)
	out := *c.Dep
	sum, waits := c.sum(), c.shownWaits()
	if sum.known {
		out.Machines, out.Bytes = sum.counts, sum.bytes
	}
	out.Waits, out.WaitsFor, out.UnreachableRegions = publicWaits(waits), missedTexts(waits), c.unreachableRegions()
	if cache, problem := r.Caches.Failure(d.Artifact); cache != "" {
		out.WaitsFor = append(out.WaitsFor, fmt.Sprintf("cache %s lacks files: %s", cache, problem))
	}
	out.Times = c.times()
	if d.Phase == starling.PhaseBuilding {
		out.Times = withUpload(out.Times, d, r.Drafts.UploadAt(d))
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
	return starling.FindWait(publicWaits(r.forQuery(v, d, now).notFrozen().waits), starling.WaitFreeze).Text
}
