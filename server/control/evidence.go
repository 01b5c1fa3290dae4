package control

import (
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/internal/blame"
	"github.com/starlingdeploy/starling/internal/cell"
	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/exclusion"
)

// evidenceOf returns what counts against a release. faults are the broken machines that are still in n.
func evidenceOf(succeeded bool, n *starling.Counts, ailing int, s starling.Stability, faults []starling.FaultGroup) blame.Evidence {
	if !succeeded {
		return blame.InRollout(n, ailing, s, exclusion.Cap(n.Target))
	}
	for _, g := range faults {
		if !g.AfterStart {
			s.NotRunning += g.Failed
		}
	}
	return blame.AfterRollout(n, ailing, s)
}

// evidence merges the regions' recent reports, and returns some of the machines.
func (c *Deciding) evidence() (blame.Evidence, []starling.FailureSample) {
	var sum starling.RegionReport
	var ailing, proxiedCrashes int
	var samples []starling.FailureSample
	for _, p := range c.Dep.Regions {
		r, ok := c.report(p.Name)
		if !ok || c.Obs.since(r.At) >= RegionSeenWithin {
			continue
		}
		samples = append(samples, r.Counts.Samples...)
		if a := r.Ailing; a == nil || cell.OnlyMachineFaults(a.Samples) || warmingUp(c.Dep, c.Obs.Now) && onlyTimeouts(a.Samples) {
			r.Stability.Excused, r.Counts.Broken = 0, 0 // they must not offset another region's ailing machines
		} else {
			ailing, samples = ailing+a.Machines, append(samples, a.Samples...)
		}
		sum.Counts, sum.Stability, sum.Faults = sum.Counts.Add(r.Counts), sum.Stability.Add(r.Stability), append(sum.Faults, r.Faults...)
		proxiedCrashes += r.Traffic.Of(c.Dep.ID).Crashed
	}
	e := evidenceOf(c.Dep.Phase == starling.PhaseSucceeded, &sum.Counts, ailing, sum.Stability, sum.Faults)
	e.Targets = max(e.Targets, c.Dep.Machines.Target+c.Dep.Machines.Leaving.Target) // includes regions that do not report
	if !allowanceOf(c.Dep).Auto {
		e.Crashed = proxiedCrashes
	}
	return e, slices.Concat(withoutStarting(samples), samples)
}

// failingMachines returns a reason if more machines than max_failed allows have crashed, failed or stayed unhealthy.
func (c *Deciding) failingMachines(w *blame.Watch) string {
	e, samples := c.evidence()
	verdict, machines := e.Judge(allowanceOf(c.Dep))
	if !w.Reverts(verdict, c.Obs.Now, c.Obs.since) {
		return ""
	}
	what := "crashed or failed"
	if verdict == blame.Unhealthy {
		what = "stayed unhealthy for " + Brief(blame.UnhealthyFor)
	}
	return fmt.Sprintf("%d of %s %s, %s%s%s", machines, CountMachines(e.Targets), what, exceededText(c.Dep), crashRatesText(e), firstSample(samples))
}

// crashesInRollout ends a rollout whose crash loop would hold the wave until the deadline.
func (c *Deciding) crashesInRollout(t *tally) ending {
	d := c.Dep
	compares := allowanceOf(d).Auto && d.RollbackOf == "" && d.Order == ""
	if !compares && !d.Spec.Deploy.ComparesRequests() || d.IgnoreMetrics != nil || d.Paused {
		return ending{}
	}
	if compares && !t.complete() {
		return ending{}
	}
	if reason := c.failingMachines(new(blame.Watch)); reason != "" { // a new watch gives unhealthy machines more time
		return ending{starling.CauseCrashed, reason}
	}
	return ending{}
}

// releaseExcused reports whether a region's unhealthy and failed machines are no reason to roll the goal's release back.
func releaseExcused(v raftfsm.View, g *starling.Goal, fleet *rpc.CellApp) bool {
	ailing := 0
	if fleet.Ailing != nil {
		ailing = fleet.Ailing.Machines
	}
	d, known := v.Deployment(g.Deployment)
	e := evidenceOf(!known || d.Phase == starling.PhaseSucceeded, &fleet.Counts, ailing, fleet.Stability, fleet.Faults)
	verdict, _ := e.Judge(starling.Allowance{Auto: g.Deploy.Strategy.MaxFailed == starling.MaxFailedAuto})
	return verdict == blame.Acceptable
}

// withoutStarting removes the samples of machines that are starting.
func withoutStarting(samples []starling.FailureSample) []starling.FailureSample {
	return slices.DeleteFunc(slices.Clone(samples), func(s starling.FailureSample) bool { return s.Cause == starling.CauseStarting })
}

func exceededText(d *starling.Deployment) string {
	if allowanceOf(d).Auto {
		return `more than max_failed = "auto" allows`
	}
	return "more than the " + d.Spec.Deploy.Strategy.MaxFailed + " allowed"
}

func crashRatesText(e blame.Evidence) string {
	if e.Recent.Crashes == 0 || e.Previous.Seconds == 0 {
		return ""
	}
	perDay := func(r starling.CrashRate) float64 { return 86400 * float64(r.Crashes) / float64(max(1, r.Seconds)) }
	return fmt.Sprintf(" (crashes per machine and day: %.0f, previously %.0f)", perDay(e.Recent), perDay(e.Previous))
}
