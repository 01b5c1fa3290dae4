package control

import (
	"cmp"
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/rollout/blame"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/bounds"
)

// evidence merges the regions' recent reports, and returns some of the machines.
func (c *Deciding) evidence() (blame.Evidence, []starling.FailureSample) {
	var reports []starling.RegionReport
	proxiedCrashes := 0
	for _, p := range c.Dep.Regions {
		if r, ok := c.report(p.Name); ok && c.Obs.since(r.At) < bounds.RegionSeenWithin {
			reports = append(reports, r.RegionReport)
			for _, t := range r.Traffic.All() {
				if t.Crashed > 0 && c.runsRelease(t.Deployment) {
					proxiedCrashes += t.Crashed
				}
			}
		}
	}
	e, samples := blame.Release{
		Succeeded: c.Dep.Phase == starling.PhaseSucceeded || c.Dep.Paused, // a pause leaves time to look at a machine that kept its release
		Followed:  c.followed(), Auto: allowanceOf(c.Dep).Auto,
		WarmingUp: warmingUp(&c.Dep.Spec.Deploy, cmp.Or(c.restart(), c.Dep).EndedAt, c.Obs.Now),
	}.Evidence(reports...)
	e.Targets = max(e.Targets, c.Dep.Machines.Target+c.Dep.Machines.Leaving.Target) // includes regions that do not report
	if !allowanceOf(c.Dep).Auto {
		e.Crashed = proxiedCrashes
	}
	return e, samples
}

// failingMachines returns an ending if more machines than max_failed allows have crashed, failed or stayed unhealthy.
func (c *Deciding) failingMachines(w *blame.Watch) ending {
	e, samples := c.evidence()
	verdict, machines := e.Judge(allowanceOf(c.Dep))
	if !w.Reverts(verdict, c.Obs.Now, c.Obs.since) {
		return ending{}
	}
	if verdict == blame.FillsDisks {
		return quoting(starling.CauseCrashed, fmt.Sprintf("the disks of %d of %s have become full since the release started", machines, CountMachines(e.Targets)), samples)
	}
	what := "crashed or failed"
	if verdict == blame.Unhealthy {
		what = "stayed unhealthy for " + Brief(blame.UnhealthyFor+w.Patience)
	}
	return quoting(starling.CauseCrashed, fmt.Sprintf("%d of %s %s, %s%s", machines, CountMachines(e.Targets), what, exceededText(c.Dep), crashRatesText(e)), samples)
}

// crashesInRollout ends a rollout whose crash loop would hold the wave until the deadline.
func (c *Deciding) crashesInRollout(t *tally) ending {
	d := c.Dep
	compares := allowanceOf(d).Auto && (d.RollbackOf == "" || d.IsAutomaticRollback()) && d.Order == ""
	if !compares && !d.Spec.Deploy.ComparesRequests() || d.IgnoreMetrics != nil {
		return ending{}
	}
	if compares && !t.complete() {
		return ending{}
	}
	w := cmp.Or(c.decider.ailing[d.ID], &blame.Watch{Patience: time.Minute - blame.UnhealthyFor})
	if compares { // otherwise unhealthy machines hold their wave
		c.decider.ailing[d.ID] = w
	}
	return c.failingMachines(w)
}

// releaseExcused reports whether a region's unhealthy and failed machines are no reason to roll the goal's release back.
func releaseExcused(v raftfsm.View, g *starling.Goal, fleet *rpc.CellApp) bool {
	d, known := v.Deployment(g.Deployment)
	release := blame.Release{Succeeded: !known || d.Phase == starling.PhaseSucceeded, Auto: g.Deploy.Strategy.MaxFailed == starling.MaxFailedAuto}
	e, _ := release.Evidence(starling.RegionReport{Counts: fleet.Counts, Ailing: fleet.Ailing, Stability: fleet.Stability, Faults: fleet.Faults})
	verdict, _ := e.Judge(starling.Allowance{Auto: release.Auto})
	return verdict == blame.Acceptable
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
