package control

import (
	"reflect"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/rollout/blame"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/bounds"
)

const (
	reportEvery        = 500 * time.Millisecond
	reportRefreshEvery = 2 * time.Second
)

// WorthSending tells whether reports should go out now: at once when the home can act
// on them, soon when anything changed, and now and then in any case.
func WorthSending(reports, last []starling.RegionReport, since time.Duration) bool {
	switch {
	case since >= reportRefreshEvery:
		return true
	case slices.EqualFunc(reports, last, sameMilestone):
		return since >= reportEvery && !reflect.DeepEqual(reports, last)
	}
	return true
}

// sameMilestone reports whether two reports lead the home to the same decisions.
func sameMilestone(a, b starling.RegionReport) bool {
	a.Counts, _ = blame.AllBroken.Apply(a.Counts, a.Region, a.Faults)
	b.Counts, _ = blame.AllBroken.Apply(b.Counts, b.Region, b.Faults)
	staged := func(c *starling.Counts) bool { return c.Staged+c.Failed >= c.Target }
	sameGoal := a.App == b.App && a.Generation == b.Generation && a.Revision == b.Revision
	sameFailures := a.Counts.Failed == b.Counts.Failed && a.Counts.Leaving.Failed == b.Counts.Leaving.Failed && a.Counts.Broken == b.Counts.Broken
	sameProgress := a.Placing.Placed == b.Placing.Placed && staged(&a.Counts) == staged(&b.Counts) && a.Counts.Settled() == b.Counts.Settled()
	return sameGoal && sameFailures && sameProgress && a.Upgrades == b.Upgrades
}

// RegionReports takes another region's word on the apps homed here.
func (r *LeaderState) RegionReports(v raftfsm.View, reports []starling.RegionReport, now time.Time) error {
	for _, report := range reports {
		if err := bounds.CheckReport(&report); err != nil {
			return err
		}
		_, catchingUp := v.MissedHook(report.App, report.Region)
		g, _ := v.Goal(report.App)
		watched, watching := v.Watched(g, now)
		watching = watching && TakesPart(watched, report.Region)
		d, underWay := v.UnderWay(report.App)
		deploying := underWay && (TakesPart(d, report.Region) || slices.Contains(d.LeavingRegions, report.Region))
		if catchingUp || watching || deploying || awaitsBuildReport(v, &report) {
			r.HomeReports.Record(report, now)
		}
	}
	return nil
}

// ReportsFor lists this region's reports on the unsettled goals of a home and then, as far as there is room, on the watched ones.
func (r *LeaderState) ReportsFor(v raftfsm.View, home string, now time.Time) []starling.RegionReport {
	var out, watched []starling.RegionReport
	for _, g := range r.openGoals(v, now) {
		if g.Home != home || len(out) == rpc.MaxReports {
			continue
		}
		if d, ok := v.Deployment(g.Deployment); ok && (d.Phase.Terminal() || slices.Contains(d.ExcludedRegions, r.Conf.Region)) && !awaitsPostHook(v, g) {
			if w := reportedWatch(v, g, now); w != nil && TakesPart(w, r.Conf.Region) {
				if report, ok := r.watchReport(g, now); ok {
					watched = append(watched, report)
				}
			}
			continue
		}
		if report, ok := r.ReportOn(v, g.App, now); ok {
			out = append(out, report)
		}
	}
	watched = append(watched, r.buildReportsFor(v, home, now)...)
	return append(out, watched[:min(len(watched), rpc.MaxReports-len(out))]...)
}

// ReportOn is this region's word on the goal of an app; false while there is no goal
// or nothing that can be trusted to say, and until Decide has seen it.
func (r *LeaderState) ReportOn(v raftfsm.View, app string, now time.Time) (starling.RegionReport, bool) {
	g, ok := v.Goal(app)
	if !ok || g.Artifact.IsZero() || now.Before(r.Conf.Settled) || !r.Cells.Known(now) {
		return starling.RegionReport{}, false
	}
	ahead, since, ok := r.Caches.FetchedAhead(g)
	if !ok { // the goal is newer than the last look
		return starling.RegionReport{}, false
	}
	g = g.In(r.Conf.Region)
	placed := v.Placed(g.Artifact)
	artifact, _ := v.Artifact(g.Artifact)
	fleet := r.Cells.CountForDeployment(g, now)
	fleet.Bytes.WAN = r.Caches.WANBytes(g)
	report := starling.RegionReport{
		Region: r.Conf.Region, App: app, Generation: g.Generation, Revision: g.Revision,
		Placing: r.Caches.Placing(r.Conf.Region, placed, g.Artifact, artifact),
		Counts:  fleet.Counts, Bytes: fleet.Bytes, Progress: fleet.Progress, Fetch: fleet.Fetch, Ailing: fleet.Ailing,
		Upgrades: r.memberUpgrades(g, now), CaughtUp: r.caughtUp(v, g, now), Traffic: fleet.Traffic, Stability: fleet.Stability, Remarks: fleet.Remarks,
	}
	report.Pools = r.Cells.WavePools(g, &fleet.Counts, now)
	report.Marks = r.marks.note(&report, ahead, since, now)
	r.reportFaults(&report, &fleet, artifact, now)
	return report, true
}
