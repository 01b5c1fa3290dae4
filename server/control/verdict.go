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
