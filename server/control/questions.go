package control

import (
	"fmt"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// Bounds of asking for metrics.
const (
	AnswerWithin  = 30 * time.Second // all queries of one look
	askAgainAfter = 10 * time.Second // a look without a usable answer, or a window if that is shorter
	maxFailedPast = 20               // deployments among which those that failed are looked for
)

// Question is one look at a metric that is due. The server asks Prometheus, and proposes what Judge makes of the answer.
type Question struct {
	Deployment string
	Metric     starling.Metric
	Last       starling.MetricVerdict

	New, Old string // PromQL about each release
	// OldAt are the times to ask about the old release, the best first; zero: now. None: there is nothing to compare.
	OldAt []time.Time

	regions []string // where machines of this step run the new release
	baked   bool     // so a good answer ends the matter
}

// Questions hands over those of the last Decide, to the goroutine that has called it. One comes again until its verdict is committed.
func (r *LeaderState) Questions() []Question {
	out := r.Decider.questions
	r.Decider.questions = nil
	return out
}

// measure moves the metrics of the step under way on, and says why one has failed it. All its times are in the log:
// neither an election nor a machine that comes or goes begins a window anew.
func (c *Deciding) measure(settled, baked bool) (failure string) {
	if c.Dep.Paused {
		return ""
	}
	for _, name := range c.Dep.OpenMetrics() {
		m := c.Dep.Spec.Deploy.Strategy.Metrics[name]
		v, begun := c.Dep.Verdict(name)
		regions, _ := c.switched()
		switch {
		case v.State == starling.VerdictFailed:
			return "metric " + c.Dep.VerdictText(v)
		case begun:
			if c.Obs.Now.Sub(v.At) >= restAfter(&m, v.State, baked) {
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
	return ""
}

// restAfter is the time from a verdict to the next look. The window after a breach shares no moment with it.
func restAfter(m *starling.Metric, s starling.VerdictState, baked bool) time.Duration {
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

// question chooses machines by three labels, so a query is as long for 100,000 of them as for one. Regions that have had
// their turn are left out: their traffic would hide what goes wrong in this step.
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
	// The old release goes by several IDs, one for each restart, so it is named by what it is not.
	not, undisturbed := d.ID, time.Time{}
	for _, o := range c.View.Deployments(starling.DeploymentFilter{App: d.App, Limit: maxFailedPast}) {
		if o.Fence != nil && o.Order == "" && o.Timings.RolloutMS > 0 && o.Generation.Compare(rel.Generation) > 0 {
			not += "|" + o.ID
			undisturbed = o.EndedAt.Add(-time.Duration(o.Timings.RolloutMS) * time.Millisecond)
		}
	}
	if !undisturbed.IsZero() { // a fix may follow so soon that the old release has no figures since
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

// missingMetrics tells of the verdicts that the step waits for.
func (c *Deciding) missingMetrics() (out []string) {
	for _, name := range c.Dep.OpenMetrics() {
		if v, begun := c.Dep.Verdict(name); begun {
			out = append(out, "metric "+c.Dep.VerdictText(v))
		}
	}
	return out
}

// whyMetrics is missingMetrics in sentences, with what comes of silence and what can change it.
func (c *Deciding) whyMetrics() (out []string) {
	for _, name := range c.Dep.OpenMetrics() {
		v, begun := c.Dep.Verdict(name)
		if !begun {
			continue
		}
		text := "Metric " + c.Dep.VerdictText(v) + "."
		if v.State == starling.VerdictUnknown {
			m := c.Dep.Spec.Deploy.Strategy.Metrics[name]
			left := m.Patience.D() - time.Duration(v.UnknownMS)*time.Millisecond
			text += fmt.Sprintf(" If this continues, the deployment fails in %s, unless an approver runs `starling resume %s --ignore-metrics REASON`. Query: `%s`",
				Brief(left.Round(time.Second)), c.Dep.ID, strings.Join(strings.Fields(c.question(m, v, false).New), " "))
		}
		out = append(out, text)
	}
	return out
}

// measured returns for how long the app has had the step's metrics measured.
func (c *Deciding) measured() (longest time.Duration) {
	for name, m := range c.Dep.Spec.Deploy.Strategy.Metrics {
		if v, _ := c.Dep.Verdict(name); v.Looks > 0 {
			longest = max(longest, m.Takes())
		}
	}
	return longest
}
