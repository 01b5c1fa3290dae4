package control

import (
	"fmt"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// Bounds on metric queries.
const (
	AnswerWithin  = 30 * time.Second // timeout for all queries of one check
	askAgainAfter = 10 * time.Second // retry delay after an unusable result, capped at the metric's window
	maxFailedPast = 20               // recent deployments searched for failed roll-outs
)

// Question is a metric check that is due. The server queries Prometheus and proposes the verdict that Judge returns.
type Question struct {
	Deployment string
	Metric     starling.Metric
	Last       starling.MetricVerdict

	New, Old string // PromQL about each release
	// OldAt lists the times at which to query the old release, best first. The zero time means now. It is empty if there
	// is nothing to compare.
	OldAt []time.Time

	regions []string // where machines of this step run the new release
	baked   bool     // the bake time is over, so a good result is final
}

// Questions returns and clears the checks that the last Decide found due. Call it from the same goroutine. A check
// recurs until its verdict is committed.
func (r *LeaderState) Questions() []Question {
	out := r.Decider.questions
	r.Decider.questions = nil
	return out
}

// measure advances the current step's metric checks, and returns the reason if one has failed. It uses only committed
// times, so neither an election nor a machine joining or leaving restarts a window.
func (c *Deciding) measure(settled, baked bool) ending {
	if c.Dep.Paused {
		return ending{}
	}
	for _, name := range c.Dep.OpenMetrics() {
		m, queried := c.Dep.Spec.Deploy.Strategy.Metrics[name]
		v, begun := c.Dep.Verdict(name)
		regions, _ := c.switched()
		switch {
		case v.State == starling.VerdictFailed:
			return c.failedVerdict(v)
		case !queried: // see analyseTraffic
		case begun:
			if c.Obs.Now.Sub(v.At) >= nextCheckDelay(&m, v.State, baked) {
				c.decider.questions = append(c.decider.questions, c.question(m, v, baked))
			}
		case settled && len(regions) > 0:
			v.State, v.Reason = starling.VerdictMeasuring, "the first query runs after "+Brief(m.Takes())
			c.propose(raftfsm.TypeJudge, raftfsm.Judge{ID: c.Dep.ID, Verdict: v})
		case baked:
			v.State, v.Reason = starling.VerdictSkipped, "no machine of this wave runs the release"
			c.propose(raftfsm.TypeJudge, raftfsm.Judge{ID: c.Dep.ID, Verdict: v})
		}
	}
	return ending{}
}

func (c *Deciding) failedVerdict(v starling.MetricVerdict) ending {
	return ending{starling.CauseMetric, "metric " + c.Dep.VerdictText(v)}
}

// nextCheckDelay returns the delay between a verdict and the next check. The window after a breach does not overlap the
// breached one.
func nextCheckDelay(m *starling.Metric, s starling.VerdictState, baked bool) time.Duration {
	switch {
	case s == starling.VerdictMeasuring:
		return m.Takes()
	case s == starling.VerdictUnknown:
		return min(m.Window.D(), askAgainAfter)
	case s == starling.VerdictGood && baked:
		return 0
	}
	return m.Window.D()
}

// switched names the step's regions in which the new release runs, and reports whether some machine's turn is still to come.
func (c *Deciding) switched() (regions []string, others bool) {
	for _, name := range c.Dep.Step().Regions {
		if r, ok := c.report(name); ok {
			others = others || r.Counts.Due < r.Counts.Target
			if r.Counts.Healthy > 0 {
				regions = append(regions, name)
			}
		}
	}
	return regions, others
}

// question builds the queries for a metric. They select machines by three labels, so their length does not depend on
// the fleet's size. Regions of earlier steps are excluded, because their traffic would mask errors in this step.
func (c *Deciding) question(m starling.Metric, last starling.MetricVerdict, baked bool) Question {
	d := c.Dep
	regions, others := c.switched()
	here := fmt.Sprintf("%s,%s=~%q", OfApp(d.App), labelRegion, strings.Join(d.Step().Regions, "|"))
	q := Question{
		Deployment: d.ID, Metric: m, Last: last, regions: regions, baked: baked,
		New: m.PromQL(fmt.Sprintf("%s,%s=%q", here, labelRelease, d.ID)),
	}
	rel, ok := Running(c.View, d.App)
	if !ok || !m.Relative() {
		return q
	}
	if others {
		q.OldAt = []time.Time{{}}
	}
	q.OldAt = append(q.OldAt, d.PhaseAt)
	// The old release has one ID per restart, so the query selects it by excluding newer IDs.
	not, undisturbed := d.ID, time.Time{}
	for _, o := range c.View.WithoutFormer(c.View.Deployments(starling.DeploymentFilter{App: d.App, Limit: maxFailedPast})) {
		if o.Fence != nil && o.Order == "" && o.Timings.RolloutMS > 0 && o.Generation.Compare(rel.Generation) > 0 {
			not += "|" + o.ID
			undisturbed = o.EndedAt.Add(-time.Duration(o.Timings.RolloutMS) * time.Millisecond)
		}
	}
	if !undisturbed.IsZero() { // a fix may follow a failed roll-out too soon for the old release to have new samples
		q.OldAt = append(q.OldAt, undisturbed)
	}
	q.Old = m.PromQL(fmt.Sprintf("%s,%s!~%q", here, labelRelease, not))
	return q
}

// OfApp is the label matcher of all machines of an app.
func OfApp(app string) string { return fmt.Sprintf("%s=%q", labelApp, app) }

// Running returns the release that an app has, unless it is stopped.
func Running(v raftfsm.View, app string) (*starling.Release, bool) {
	rel, ok := v.Release(app)
	return rel, ok && rel.Deploy.Targets != starling.StoppedTargets
}

// missingMetrics describes the verdicts that the step waits for.
func (c *Deciding) missingMetrics() (out []string) {
	for _, name := range c.Dep.OpenMetrics() {
		if v, begun := c.Dep.Verdict(name); begun {
			out = append(out, "metric "+c.Dep.VerdictText(v))
		}
	}
	return out
}

// whyMetrics returns missingMetrics as sentences. For a metric without data, it adds when the deployment will fail and
// how to override that.
func (c *Deciding) whyMetrics() (out []string) {
	for _, name := range c.Dep.OpenMetrics() {
		v, begun := c.Dep.Verdict(name)
		if !begun {
			continue
		}
		text := "Metric " + c.Dep.VerdictText(v) + "."
		if m, queried := c.Dep.Spec.Deploy.Strategy.Metrics[name]; v.State == starling.VerdictUnknown && !queried {
			text += c.whyTrafficWaits(v)
		} else if v.State == starling.VerdictUnknown {
			left := m.Patience.D() - time.Duration(v.UnknownMS)*time.Millisecond
			text += fmt.Sprintf(" If this continues, the deployment fails in %s, unless an approver runs `starling resume %s --ignore-metrics REASON`. Query: `%s`",
				Brief(left.Round(time.Second)), c.Dep.ID, strings.Join(strings.Fields(c.question(m, v, false).New), " "))
		}
		out = append(out, text)
	}
	return out
}

// measured returns the longest measurement time among the step's metrics that have been checked.
func (c *Deciding) measured() (longest time.Duration) {
	if v, judged := c.Dep.Verdict(starling.TrafficMetric); judged && c.Dep.Spec.Deploy.Strategy.Traffic != nil {
		if settled, ok := c.decider.Baked[c.Dep.ID]; ok {
			longest = max(0, v.At.Sub(settled.since))
		}
	}
	for name, m := range c.Dep.Spec.Deploy.Strategy.Metrics {
		if v, _ := c.Dep.Verdict(name); v.Looks > 0 {
			longest = max(longest, m.Takes())
		}
	}
	return longest
}
