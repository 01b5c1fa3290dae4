package control

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// The labels that Prometheus takes over from the list of an app's endpoints.
const (
	labelApp     = "starling_app"
	labelRegion  = "starling_region"
	labelRelease = "starling_release"
)

// Reading is what Prometheus has answered to a Question.
type Reading struct {
	New []starling.Sample
	Old [][]starling.Sample // for the first few of OldAt
	Err error               // the error that ended the queries
}

// Compared reports whether every series has a baseline from the old release, so that no further query is needed.
func (r *Reading) Compared() bool {
	old := r.baselines()
	return !slices.ContainsFunc(r.New, func(s starling.Sample) bool { return old[seriesOf(s)] == nil })
}

// baseline is a value of the old release, with its index in Reading.Old.
type baseline struct {
	value float64
	from  int
}

func (r *Reading) baselines() map[string]*baseline {
	out := map[string]*baseline{}
	for i, samples := range r.Old {
		for _, s := range samples {
			if name := seriesOf(s); out[name] == nil && !math.IsNaN(s.Value) && !math.IsInf(s.Value, 0) {
				out[name] = &baseline{s.Value, i}
			}
		}
	}
	return out
}

// seriesOf returns a series name that is the same for both releases, such as ` for {path="/"}`, or "" if it has no
// other labels.
func seriesOf(s starling.Sample) string {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(s.Labels)) {
		if name != labelRelease && name != "__name__" {
			pairs = append(pairs, fmt.Sprintf("%s=%q", name, s.Labels[name]))
		}
	}
	if len(pairs) == 0 {
		return ""
	}
	return " for {" + strings.Join(pairs, ",") + "}"
}

// Judge returns the verdict that follows q.Last. A breach in any series counts even if other data is missing. Passing
// requires complete data.
func (q *Question) Judge(r *Reading, now time.Time) starling.MetricVerdict {
	m, last := &q.Metric, &q.Last
	worst, missing := q.worstSeries(r)
	v := starling.MetricVerdict{Metric: last.Metric, Wave: last.Wave, Looks: last.Looks + 1, Value: worst.value, Old: worst.old, Reason: worst.text}
	switch {
	case worst.room < 0:
		v.State, v.Breaches = starling.VerdictBreached, last.Breaches+1
		if m.Failures > 1 {
			v.Reason += fmt.Sprintf("; failure %d of %d", v.Breaches, m.Failures)
		}
		if v.Breaches >= m.Failures {
			v.State = starling.VerdictFailed
		}
	case missing != "":
		v.State, v.Breaches, v.Reason = starling.VerdictUnknown, last.Breaches, missing
		if last.State == starling.VerdictUnknown { // a longer gap was a pause, or a time without a leader
			v.UnknownMS = last.UnknownMS + min(now.Sub(last.At), askAgainAfter+AnswerWithin).Milliseconds()
		}
		if v.UnknownMS >= m.Patience.D().Milliseconds() {
			v.State, v.Reason = starling.VerdictFailed, fmt.Sprintf("no verdict within %s (patience): %s", Brief(m.Patience.D()), missing)
		}
	case m.Min == nil && m.Max == nil && len(q.OldAt) == 0:
		v.State = starling.VerdictSkipped
	case q.baked:
		v.State = starling.VerdictPassed
	default:
		v.State = starling.VerdictGood
	}
	return v
}

// finding is the result of comparing one series with its bounds.
type finding struct {
	room             float64 // distance to the nearest bound; negative if it is breached
	value, old, text string
}

// worstSeries returns the series with the smallest margin, and a description of the first missing data.
func (q *Question) worstSeries(r *Reading) (worst finding, missing string) {
	if r.Err != nil {
		missing = fmt.Sprintf("Prometheus %q: %v", q.Metric.Source, r.Err)
	} else if len(r.New) == 0 {
		missing = "no data for the new release"
	}
	old, regions := r.baselines(), map[string]bool{}
	for _, s := range r.New {
		series := seriesOf(s)
		regions[s.Labels[labelRegion]] = true
		if math.IsNaN(s.Value) {
			missing = cmp.Or(missing, "NaN"+series+", for example 0/0 without traffic")
			continue
		}
		if len(q.OldAt) > 0 && old[series] == nil {
			missing = cmp.Or(missing, "no data for the old release"+series)
		}
		if f := q.find(series, s.Value, old[series]); worst.text == "" || f.room < worst.room {
			worst = f
		}
	}
	for _, name := range q.regions {
		if !regions[""] && !regions[name] { // an answer by region must have them all
			missing = cmp.Or(missing, "no data for region "+name)
		}
	}
	return worst, missing
}

func (q *Question) find(series string, value float64, old *baseline) finding {
	m := &q.Metric
	least, most := *cmp.Or(m.Min, new(-math.MaxFloat64)), *cmp.Or(m.Max, new(math.MaxFloat64))
	f, beside := finding{value: figure(value)}, ""
	if old != nil {
		// Scale by the old value's magnitude, so that a ratio above 1 also raises a negative value.
		times := func(ratio float64) float64 { return old.value + (ratio-1)*math.Abs(old.value) }
		if m.MinRatio != nil {
			least = max(least, times(*m.MinRatio)-m.Margin)
		}
		if m.MaxRatio != nil {
			most = min(most, times(*m.MaxRatio)+m.Margin)
		}
		f.old = figure(old.value)
		if beside = "; the old release has " + f.old; !q.OldAt[old.from].IsZero() {
			beside = "; the old release had " + f.old + " before the roll-out"
		}
	} else if m.Relative() && len(q.OldAt) == 0 {
		beside = "; there is no old release to compare with"
	}
	how := " is within bounds"
	switch f.room = min(value-least, most-value); {
	case math.IsInf(value, 0):
		how = " is beyond any bound"
	case value > most:
		how = " is above " + figure(most)
	case value < least:
		how = " is below " + figure(least)
	case m.Min == nil && m.Max == nil && old == nil:
		how = ""
	}
	f.text = f.value + series + how + beside
	return f
}

func figure(v float64) string { return strconv.FormatFloat(v, 'g', 6, 64) }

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
	return ending{cause: starling.CauseMetric, reason: "metric " + c.Dep.VerdictText(v)}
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
	here := fmt.Sprintf("%s,%s=~%q", AppMatcher(d.App), labelRegion, strings.Join(d.Step().Regions, "|"))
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

// AppMatcher is the label matcher of all machines of an app.
func AppMatcher(app string) string { return fmt.Sprintf("%s=%q", labelApp, app) }

// Running returns the release that an app has, unless it is stopped.
func Running(v raftfsm.View, app string) (*starling.Release, bool) {
	rel, ok := v.Release(app)
	return rel, ok && rel.Deploy.Targets != starling.StoppedTargets
}

// metricsPassed waits for the step's verdicts.
func (c *Deciding) metricsPassed() outcome {
	var out []wait
	for _, name := range c.Dep.OpenMetrics() {
		w := wait{Kind: starling.WaitMetric, Subject: name, Text: "metric " + name + " has no verdict yet"}
		if v, begun := c.Dep.Verdict(name); begun {
			w.Text, w.explain = "metric "+c.Dep.VerdictText(v), func(*AnswerInput) []string { return []string{c.whyMetric(v)} }
		} else if c.Dep.Paused || !c.stepSettled() || len(c.baked().waits) > 0 { // it begins, or is skipped, after those
			continue
		}
		out = append(out, w)
	}
	return waitFor(out...)
}

// whyMetric describes an open verdict. For a metric without data, it adds when the deployment will fail and how to override that.
func (c *Deciding) whyMetric(v starling.MetricVerdict) string {
	text := "Metric " + c.Dep.VerdictText(v) + "."
	m, queried := c.Dep.Spec.Deploy.Strategy.Metrics[v.Metric]
	switch {
	case v.State != starling.VerdictUnknown:
		return text
	case !queried:
		return text + c.whyTrafficWaits(v)
	}
	left := m.Patience.D() - time.Duration(v.UnknownMS)*time.Millisecond
	return text + fmt.Sprintf(" If this continues, the deployment fails in %s, unless an approver runs `starling resume %s --ignore-metrics REASON`. Query: `%s`",
		Brief(left.Round(time.Second)), c.Dep.ID, strings.Join(strings.Fields(c.question(m, v, false).New), " "))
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
