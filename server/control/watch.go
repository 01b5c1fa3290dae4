package control

import (
	"cmp"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/starlingdeploy/starling/internal/cell"
	"github.com/starlingdeploy/starling/internal/traffic"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

const (
	watchEvery        = 500 * time.Millisecond
	watchAilingFor    = 10 * time.Second // before unhealthy machines count as failed
	watchReportMargin = time.Minute      // regions report this much longer, because their clocks may be ahead of the home's
)

// watcher follows the deployments that are watched after their success. Only due may be used outside Decide.
type watcher struct {
	at      time.Time
	watches map[string]watch // by deployment
	due     atomic.Pointer[[]raftfsm.Revert]
}

type watch struct {
	ailingSince time.Time // since when too many machines have been unhealthy
	failure     string    // kept until the rollback is submitted

	previousFailed bool // kept, because a restarted agent forgets its history
}

// DueReverts lists the watched deployments that must be rolled back. The server submits the rollbacks, because that needs I/O.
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

// watchReport returns the part of a region's report that a watch needs.
func (r *LeaderState) watchReport(g *starling.Goal, now time.Time) (starling.RegionReport, bool) {
	if now.Before(r.Conf.Settled) || !r.Cells.Known(now) {
		return starling.RegionReport{}, false
	}
	fleet := r.Cells.Count(g.In(r.Conf.Region), now)
	return starling.RegionReport{
		Region: r.Conf.Region, App: g.App, Generation: g.Generation, Revision: g.Revision,
		Counts: fleet.Counts, Faults: fleet.Faults, Ailing: fleet.Ailing, Traffic: fleet.Traffic,
	}, true
}

// checkWatches updates DueReverts, at most every watchEvery.
func (r *LeaderState) checkWatches(v raftfsm.View, o Observations) {
	if len(o.watched)+len(r.watcher.watches) == 0 || o.Now.Sub(r.watcher.at).Abs() < watchEvery {
		return
	}
	var due []raftfsm.Revert
	watches := make(map[string]watch, len(o.watched))
	o.Reports = make(map[string]map[string]Report, len(o.watched))
	for _, d := range o.watched {
		c := &Deciding{decider: r.Decider, View: v, Obs: &o, Dep: d, goal: goalOf(v, d)}
		if report, ok := r.watchReport(c.goal, o.Now); ok {
			r.HomeReports.Record(report, o.Now)
		}
		o.Reports[d.App] = r.HomeReports.Of(d.App)
		w := r.watcher.watches[d.ID]
		w.previousFailed = w.previousFailed || c.previousFailed()
		machines := c.failingMachines(&w)
		if w.failure = cmp.Or(w.failure, machines, c.observeTraffic().Harm()); w.failure != "" && !w.previousFailed && v.MayRevert(d, o.Now) {
			due = append(due, raftfsm.Revert{Deployment: d.ID, Reason: w.failure})
		} else {
			w.failure = ""
		}
		watches[d.ID] = w
	}
	r.watcher.at, r.watcher.watches = o.Now, watches
	r.watcher.due.Store(&due)
}

// previousFailed reports whether most requests failed before the switch. A rollback would restore that outage.
func (c *Deciding) previousFailed() bool {
	var before starling.TrafficCounts
	for _, r := range c.Obs.Reports[c.Dep.App] {
		before = before.Add(r.Traffic.Of(c.Dep.ID).Before)
	}
	return mostlyFails(before) || traffic.RefusesNearlyAll(before)
}

// failingMachines returns a reason if more machines than max_failed allows have crashed, failed or stayed unhealthy.
func (c *Deciding) failingMachines(w *watch) string {
	var targets, failed, unhealthy int
	var samples []starling.FailureSample
	for _, p := range c.Dep.Regions {
		r, ok := c.report(p.Name)
		if !ok || c.Obs.since(r.At) >= RegionSeenWithin {
			continue
		}
		// A crashed machine may also be failed or ailing, so the counts are not added.
		crashed, ailing := r.Traffic.Of(c.Dep.ID).Crashed, cmp.Or(r.Ailing, &starling.Ailing{})
		if cell.OnlyMachineFaults(ailing.Samples) || warmingUp(c.Dep, c.Obs.Now) && onlyTimeouts(ailing.Samples) {
			ailing = &starling.Ailing{}
		}
		targets += r.Counts.Target
		failed += max(crashed, r.Counts.Failed)
		unhealthy += max(crashed, r.Counts.Failed+max(0, ailing.Machines-r.Counts.Broken)) // broken machines run another release
		samples = slices.Concat(samples, r.Counts.Samples, ailing.Samples)
	}
	targets = max(targets, c.Dep.Machines.Target+c.Dep.Machines.Leaving.Target) // includes regions that do not report
	allowed := allowanceOf(c.Dep)
	if unhealthy == 0 || !allowed.Exceeded(unhealthy, targets) {
		w.ailingSince = time.Time{}
		return ""
	}
	w.ailingSince = cmp.Or(w.ailingSince, c.Obs.Now)
	what := "crashed or failed"
	if !allowed.Exceeded(failed, targets) {
		if c.Obs.since(w.ailingSince) < watchAilingFor {
			return ""
		}
		failed, what = unhealthy, "stayed unhealthy for "+Brief(watchAilingFor)
	}
	return fmt.Sprintf("%d of %s %s, more than the %s allowed%s", failed, CountMachines(targets), what, c.Dep.Spec.Deploy.Strategy.MaxFailed, firstSample(samples))
}

// warmingUp reports whether a machine may still be within warm_up, or within the health window that follows a busy period.
// It counts from the end of the deployment, because reports do not say when a machine switched.
func warmingUp(d *starling.Deployment, now time.Time) bool {
	spec := &d.Spec.Deploy
	if spec.Strategy.Traffic == nil {
		return false
	}
	return d.EndedAt.IsZero() || now.Sub(d.EndedAt) < spec.Strategy.Traffic.WithDefaults().WarmUp.D()+spec.HealthWindow()
}

func onlyTimeouts(samples []starling.FailureSample) bool {
	return len(samples) > 0 && !slices.ContainsFunc(samples, func(s starling.FailureSample) bool {
		return s.EffectiveCause() != starling.CauseCheckTimeout
	})
}
