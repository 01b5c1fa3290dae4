package control

import (
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/rollout/traffic"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/bounds"
)

// A traffic verdict that is not final is replaced by another such verdict at most this often, so that the log does not grow with traffic.
const (
	trafficVerdictRest = 5 * time.Second
	maxTrafficVerdicts = 6 // in one wave
)

// analysis is a deployment's traffic analysis, and what it last said about a wave.
type analysis struct {
	*traffic.Analysis
	wave     int
	cleared  bool // it has let that wave end
	promoted bool // it holds evidence from a wave that a person has overruled

	failing streak // see failsLikeUnproven
}

// observeTraffic passes the regions' reports to the deployment's analysis, and returns it. After an election it starts without evidence.
func (c *Deciding) observeTraffic() *analysis {
	a := c.decider.analyses[c.Dep.ID]
	if a == nil {
		a = &analysis{Analysis: traffic.NewAnalysis(c.Dep.ID, &c.Dep.Spec.Deploy), wave: c.Dep.Wave}
		c.decider.analyses[c.Dep.ID] = a
	}
	reports := map[string]*starling.TrafficReport{}
	for _, p := range c.Dep.Regions {
		reports[p.Name] = nil
		if r, ok := c.report(p.Name); ok && c.Obs.since(r.At) < bounds.RegionSeenWithin {
			reports[p.Name] = r.Traffic
		}
		for _, t := range reports[p.Name].All() {
			if c.runsRelease(t.Deployment) {
				a.Include(t.Deployment)
			}
		}
	}
	if d := c.restart(); d != nil && d.Phase == starling.PhaseRollingOut {
		a.Restart(c.Obs.Now)
	}
	a.Observe(reports, c.Obs.Now)
	return a
}

// analyseTraffic advances the current step's traffic verdict, and returns the reason if the release does harm.
func (c *Deciding) analyseTraffic(settled, baked bool) ending {
	d := c.Dep
	if !d.Spec.Deploy.ComparesRequests() || d.IgnoreMetrics != nil {
		delete(c.decider.analyses, d.ID)
		return ending{}
	}
	_, more := d.NextStep()
	step := traffic.Step{Index: d.Wave, Last: !more, Regions: d.Step().Regions, Settled: settled, Baked: baked, Spare: c.spareTime()}
	for _, region := range step.Regions {
		if r, ok := c.workingReport(region); ok {
			step.Healthy += r.Counts.Healthy
		}
	}
	last, _ := d.Verdict(starling.TrafficMetric)
	a := c.observeTraffic()
	a.promoted = a.promoted || a.wave != d.Wave && !a.cleared
	a.wave, a.cleared = d.Wave, last.State.Clears()
	v := a.Verdict(step, c.Obs.Now)
	if reason := c.failsLikeUnproven(a); reason != "" && v.State != starling.VerdictFailed {
		v.State, v.Cause, v.Reason = starling.VerdictFailed, "", reason
	}
	if v.State == starling.VerdictFailed && a.promoted {
		// Harm must be shown again without the overruled evidence. Dropping it earlier would also drop the baseline of a shared outage.
		delete(c.decider.analyses, d.ID)
		return ending{}
	}
	v.Metric, v.Wave, v.Looks = last.Metric, last.Wave, last.Looks+1
	mayRecord := c.Obs.Now.Sub(last.At) >= trafficVerdictRest && last.Looks < maxTrafficVerdicts
	changed := settled && mayRecord && (v.State != last.State || v.Cause != last.Cause)
	news := !last.State.Final() && (v.State.Final() || changed) || last.State.Clears() && v.State == starling.VerdictFailed
	if news && !d.Paused {
		c.propose(raftfsm.TypeJudge, raftfsm.Judge{ID: d.ID, Verdict: v})
	}
	if settled && !v.State.Final() {
		c.decider.noteVerdict(d.ID, v)
	}
	if v.State == starling.VerdictFailed { // also after the wave has passed, while something else holds the deployment
		return c.failedVerdict(v)
	}
	return ending{}
}

func (d *Decider) noteVerdict(id string, v starling.MetricVerdict) {
	if d.verdicts == nil {
		d.verdicts = map[string]starling.MetricVerdict{}
	}
	d.verdicts[id] = v
}

// withPresentVerdict returns d, or a copy whose open traffic verdict has the present figures. The log holds only the first ones.
func withPresentVerdict(d *starling.Deployment, verdicts map[string]starling.MetricVerdict) *starling.Deployment {
	stored, begun := d.Verdict(starling.TrafficMetric)
	present := verdicts[d.ID] // never a final one
	if !begun || present.Wave != stored.Wave || present.State != stored.State {
		return d
	}
	d = new(*d)
	d.Verdicts = slices.Clone(d.Verdicts)
	v := &d.Verdicts[slices.Index(d.Verdicts, stored)]
	v.Reason, v.Cause = present.Reason, present.Cause
	return d
}

// spareTime returns the time until the deadline, less what the later steps take if each uses up its patience.
func (c *Deciding) spareTime() time.Duration {
	spec, spare := &c.Dep.Spec.Deploy, c.Dep.Deadline.Sub(c.Obs.Now)
	each := spec.HealthWindow() + max(spec.Strategy.Traffic.WithDefaults().Patience.D(), spec.Strategy.Bake.D(), spec.Strategy.MetricsTake())
	for _, step := range c.Dep.Steps() {
		if step.Index > c.Dep.Wave {
			spare -= each
		}
	}
	return spare
}

// whyTrafficWaits returns the sentence to append to a traffic verdict that is still unknown, or "".
func (c *Deciding) whyTrafficWaits(v starling.MetricVerdict) string {
	switch {
	case c.Dep.Spec.Deploy.Strategy.Traffic.LowTraffic == starling.LowTrafficWait:
		return fmt.Sprintf(" With low_traffic = \"wait\", the deployment waits for a result until its deadline, unless an approver runs `starling resume %s --ignore-metrics REASON`.", c.Dep.ID)
	case v.Cause == starling.CauseSuspect: // its reason says when the wait ends
		return ""
	}
	return " The wave continues after its bake."
}
