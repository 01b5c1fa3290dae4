package control

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/starlingdeploy/starling/internal/rollout/blame"
	"github.com/starlingdeploy/starling/internal/rollout/traffic"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

const (
	watchEvery        = 500 * time.Millisecond
	watchReportMargin = time.Minute // regions report this much longer, because their clocks may be ahead of the home's
)

// watcher follows the deployments that are watched after their success. Only due may be used outside Decide.
type watcher struct {
	at      time.Time
	watches map[string]watch // by deployment
	due     atomic.Pointer[[]raftfsm.Revert]
}

type watch struct {
	machines blame.Watch
	failure  ending // kept until the rollback is submitted

	previousFailed bool      // kept, because machines forget it at a restart of the agent and at the next rollout
	end            time.Time // it may resume until then
}

// DueReverts lists the releases that fail. The server submits the rollbacks, because that needs I/O.
func (r *LeaderState) DueReverts() []raftfsm.Revert {
	if due := r.watcher.due.Load(); due != nil {
		return *due
	}
	return nil
}

// watchedOf returns the watched deployments that are homed in this region.
func watchedOf(v raftfsm.View, goals []*starling.Goal, now time.Time) (out []*starling.Deployment) {
	for _, g := range goals {
		if g.Home != v.Region() {
			continue
		}
		if d, ok := v.Watched(g, now); ok {
			out = append(out, d)
		}
	}
	return out
}

// failedRollbacks returns the reverts that are due because an automatic rollback has failed.
func failedRollbacks(v raftfsm.View, goals []*starling.Goal) (out []raftfsm.Revert) {
	for _, g := range goals {
		if due, ok := v.FailedRollback(g.App); ok {
			out = append(out, due)
		}
	}
	return out
}

// reportedWatch returns the watched deployment on which regions report under a goal, or nil.
func reportedWatch(v raftfsm.View, g *starling.Goal, now time.Time) *starling.Deployment {
	if d, ok := v.Watched(g, now.Add(-watchReportMargin)); ok {
		return d
	}
	return nil
}

// watchReport returns the part of a region's report that a watch needs.
func (r *LeaderState) watchReport(g *starling.Goal, now time.Time) (starling.RegionReport, bool) {
	if now.Before(r.Conf.Settled) || !r.Cells.Known(now) {
		return starling.RegionReport{}, false
	}
	fleet := r.Cells.Count(g.In(r.Conf.Region), now)
	return starling.RegionReport{
		Region: r.Conf.Region, App: g.App, Generation: g.Generation, Revision: g.Revision,
		Counts: fleet.Counts, Faults: fleet.Faults, Ailing: fleet.Ailing, Traffic: fleet.Traffic, Stability: fleet.Stability,
	}, true
}

// checkWatches updates DueReverts, at most every watchEvery.
func (r *LeaderState) checkWatches(v raftfsm.View, o Observations) {
	due := failedRollbacks(v, r.openGoals(v, o.Now))
	if len(o.watched)+len(r.watcher.watches)+len(due)+len(r.DueReverts()) == 0 || o.Now.Sub(r.watcher.at).Abs() < watchEvery {
		return
	}
	watches := make(map[string]watch, len(o.watched))
	for id, w := range r.watcher.watches {
		if o.Now.Before(w.end) {
			watches[id] = watch{previousFailed: w.previousFailed, end: w.end}
		}
	}
	o.Reports = make(map[string]map[string]Report, len(o.watched))
	for _, d := range o.watched {
		c := r.watching(v, &o, d)
		if !c.followed() { // otherwise observe has recorded the full report
			if report, ok := r.watchReport(c.goal, o.Now); ok {
				r.HomeReports.Record(report, o.Now)
			}
		}
		o.Reports[d.App] = r.HomeReports.Of(d.App)
		for region, report := range o.Reports[d.App] {
			report.Traffic = withProvenBaseline(v, report.Traffic, o.Now)
			o.Reports[d.App][region] = report
		}
		w := r.watcher.watches[d.ID]
		w.end, w.previousFailed = d.WatchEnd, w.previousFailed || c.previousFailed()
		if w.failure = cmp.Or(w.failure, c.failureDuringWatch(&w.machines)); w.failure != (ending{}) && !w.previousFailed {
			newest, _ := v.Release(d.App)
			due = append(due, raftfsm.Revert{Deployment: d.ID, Reason: w.failure.reason, Ending: w.failure.fields, Cause: w.failure.cause, Release: newest.Generation})
		} else {
			w.failure = ending{}
		}
		watches[d.ID] = w
	}
	r.watcher.at, r.watcher.watches = o.Now, watches
	r.watcher.due.Store(&due)
}

func (c *Deciding) failureDuringWatch(machines *blame.Watch) ending {
	if failure := c.failingMachines(machines); failure != (ending{}) {
		return failure
	}
	if c.Dep.Spec.Deploy.Strategy.Disables(starling.ProtectionCompare) {
		return ending{}
	}
	a := c.observeTraffic()
	if reason := cmp.Or(a.Harm(c.Dep.WatchEnd.Sub(c.Obs.Now)), c.failsLikeUnproven(a)); reason != "" {
		return ending{cause: starling.CauseMetric, reason: reason}
	}
	return ending{}
}

// watching returns the Deciding of a watch. Regions report on the app's present goal, so its Dep has that goal's generation.
func (r *LeaderState) watching(v raftfsm.View, o *Observations, d *starling.Deployment) *Deciding {
	c := &Deciding{decider: r.Decider, View: v, Obs: o, Dep: new(*d)}
	c.goal, _ = v.Goal(d.App) // View.Watched has found both
	if c.Dep.Generation = c.goal.Generation; c.goal.Deployment != d.ID {
		c.later, _ = v.Deployment(c.goal.Deployment)
	}
	return c
}

// followed reports whether a later deployment is under way during a watch.
func (c *Deciding) followed() bool { return c.later != nil && !c.later.Phase.Terminal() }

// restart returns the restart of a watched release whose goal is in force, or nil.
func (c *Deciding) restart() *starling.Deployment {
	if c.later != nil && c.later.Order == starling.OrderRestart {
		return c.later
	}
	return nil
}

// runsRelease reports whether machines that name a deployment in their reports run the release of Dep.
func (c *Deciding) runsRelease(id string) bool {
	if id == c.Dep.ID || c.Dep.WatchEnd.IsZero() {
		return id == c.Dep.ID
	}
	d, ok := c.View.Deployment(id)
	return ok && d.CreatedAt.After(c.Dep.CreatedAt) && raftfsm.Repeats(d, c.Dep)
}

// previousFailed reports whether most requests failed before the switch. A rollback would restore that outage.
func (c *Deciding) previousFailed() bool {
	var before starling.TrafficCounts
	for _, r := range c.Obs.Reports[c.Dep.App] {
		before = before.Add(r.Traffic.Of(c.Dep.ID).Before)
	}
	return outage(before)
}

func outage(c starling.TrafficCounts) bool { return mostlyFails(c) || traffic.RefusesNearlyAll(c) }

// withProvenBaseline removes earlier traffic from the baseline if it had errors, and its release was rejected for
// them, or failed most requests and is not proven. That traffic would excuse a fault that the two releases share.
func withProvenBaseline(v raftfsm.View, report *starling.TrafficReport, now time.Time) *starling.TrafficReport {
	for i, t := range report.All() {
		before := t.AllBefore()
		previous, known := v.Deployment(t.Previous)
		if !known || before.ErrorRate() < failingRate && !outage(before) {
			continue
		}
		if restarted, ok := v.Deployment(previous.Repeats); ok {
			previous = restarted
		}
		trial := raftfsm.TrialOf(previous, v.JudgedReleases(previous.App, now))
		unproven := trial.State == starling.ReleaseOnTrial || trial.State == starling.ReleaseRejected
		if trial.Cause == starling.CauseMetric || unproven && mostlyFails(before) {
			report = &starling.TrafficReport{Stream: report.Stream, Releases: slices.Clone(report.Releases)}
			report.Releases[i].Before, report.Releases[i].BrokenBefore = starling.TrafficCounts{}, starling.TrafficCounts{}
		}
	}
	return report
}

// warmingUp reports whether a machine may still be within the warm_up of spec, or within the health window that follows a busy period.
// It counts from the end of the deployment that started the processes, because reports do not say when a machine switched.
func warmingUp(spec *starling.DeploySpec, ended, now time.Time) bool {
	if spec.Strategy.Traffic == nil {
		return false
	}
	return ended.IsZero() || now.Sub(ended) < spec.Strategy.Traffic.WithDefaults().WarmUp.D()+spec.HealthWindow()
}
