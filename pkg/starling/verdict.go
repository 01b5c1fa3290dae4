package starling

import (
	"fmt"
	"time"
)

// Events about metrics.
const (
	EventDeploymentMetric   = "deployment.metric"   // a verdict has another state; Detail: its text
	EventDeploymentUnjudged = "deployment.unjudged" // no metric holds it from here on; Detail: by whom, and why
)

// WaitMetric is the kind of PlanWait for a metric that judges the waves.
const WaitMetric = "metric"

// VerdictState is where a wave stands with a metric.
type VerdictState string

// The states of a verdict. The last three are final.
const (
	VerdictMeasuring VerdictState = "measuring" // its first window is not over
	VerdictGood      VerdictState = "good"      // within bounds, while the wave bakes
	VerdictBreached  VerdictState = "breached"  // out of bounds, less often than fails it
	VerdictUnknown   VerdictState = "unknown"   // there is no usable answer
	VerdictPassed    VerdictState = "passed"
	VerdictFailed    VerdictState = "failed"
	VerdictSkipped   VerdictState = "skipped" // there was nothing to judge, or a person has overruled it
)

// Clears reports whether a wave may end.
func (s VerdictState) Clears() bool { return s == VerdictPassed || s == VerdictSkipped }

// Final reports whether no look follows.
func (s VerdictState) Final() bool { return s.Clears() || s == VerdictFailed }

// MetricVerdict is the last word on one metric in one step of a roll-out.
type MetricVerdict struct {
	Metric string       `json:"metric"`
	Wave   int          `json:"wave"` // as Deployment.Wave
	State  VerdictState `json:"state"`
	Reason string       `json:"reason"` // for people
	At     time.Time    `json:"at"`
	// Value is that of the series nearest to a bound, or furthest beyond; Old that of the old release. They are text
	// since JSON has no infinity.
	Value string `json:"value,omitempty"`
	Old   string `json:"old,omitempty"`

	Looks     int   `json:"looks,omitempty"`
	Breaches  int   `json:"breaches,omitempty"`   // since the last look within bounds
	UnknownMS int64 `json:"unknown_ms,omitempty"` // of the metric's patience that is used up
}

// Waiver says who lets a deployment go on without its metrics.
type Waiver struct {
	By     string    `json:"by"`
	At     time.Time `json:"at"`
	Reason string    `json:"reason"`
}

// Verdict returns that of a metric in the step under way; false: there is none yet.
func (d *Deployment) Verdict(metric string) (MetricVerdict, bool) {
	for _, v := range d.Verdicts {
		if v.Wave == d.Wave && v.Metric == metric {
			return v, true
		}
	}
	return MetricVerdict{Metric: metric, Wave: d.Wave}, false
}

// OpenMetrics names the metrics that keep the step under way from ending.
func (d *Deployment) OpenMetrics() (names []string) {
	if d.IgnoreMetrics != nil {
		return nil
	}
	for _, name := range d.Spec.Deploy.Strategy.MetricNames() {
		if v, _ := d.Verdict(name); !v.State.Clears() {
			names = append(names, name)
		}
	}
	return names
}

// VerdictText tells one of d's verdicts to people.
func (d *Deployment) VerdictText(v MetricVerdict) string {
	then := *d
	then.Wave = v.Wave
	return fmt.Sprintf("%s, %s, %s: %s", v.Metric, then.StepText(), v.State, v.Reason)
}

// Sample is one series in the answer to a metric's query.
type Sample struct {
	Labels map[string]string
	Value  float64
}
