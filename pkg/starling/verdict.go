package starling

import (
	"fmt"
	"time"
)

// Event types for canary analysis.
const (
	EventDeploymentMetric   = "deployment.metric"   // a verdict changed state; Detail: its text
	EventDeploymentUnjudged = "deployment.unjudged" // its metrics are ignored from now on; Detail: by whom, and why
)

// VerdictState is the state of a metric's evaluation for one wave.
type VerdictState string

// The states of a verdict. The last three are final.
const (
	VerdictMeasuring VerdictState = "measuring" // its first window is not over
	VerdictGood      VerdictState = "good"      // within bounds, while the wave bakes
	VerdictBreached  VerdictState = "breached"  // out of bounds, but fewer than Metric.Failures times
	VerdictUnknown   VerdictState = "unknown"   // there is no usable answer
	VerdictPassed    VerdictState = "passed"
	VerdictFailed    VerdictState = "failed"
	VerdictSkipped   VerdictState = "skipped" // there was nothing to judge, or a person has overruled it
)

// Clears reports whether a verdict in this state lets its wave end.
func (s VerdictState) Clears() bool { return s == VerdictPassed || s == VerdictSkipped }

// Final reports whether the evaluation has ended.
func (s VerdictState) Final() bool { return s.Clears() || s == VerdictFailed }

// MetricVerdict is the latest result of one metric in one step of a roll-out.
type MetricVerdict struct {
	Metric string       `json:"metric"`
	Wave   int          `json:"wave"` // as Deployment.Wave
	State  VerdictState `json:"state"`
	Reason string       `json:"reason"`                    // human-readable
	Cause  Cause        `json:"cause,omitempty" audit:"-"` // of Reason; read it with EffectiveCause
	At     time.Time    `json:"at"`
	// Value is from the series that is nearest to a bound, or furthest beyond it. Old is the old release's value. Both are
	// strings because JSON has no infinity.
	Value string `json:"value,omitempty"`
	Old   string `json:"old,omitempty"`

	Looks     int   `json:"looks,omitempty"`
	Breaches  int   `json:"breaches,omitempty"`   // since the last evaluation within bounds
	UnknownMS int64 `json:"unknown_ms,omitempty"` // time counted against Metric.Patience
}

// Waiver records who allowed a deployment to ignore its metrics, and why.
type Waiver struct {
	By     string    `json:"by"`
	At     time.Time `json:"at"`
	Reason string    `json:"reason"`
}

// Verdict returns a metric's verdict for the current step, or false if there is none yet.
func (d *Deployment) Verdict(metric string) (MetricVerdict, bool) {
	for _, v := range d.Verdicts {
		if v.Wave == d.Wave && v.Metric == metric {
			return v, true
		}
	}
	return MetricVerdict{Metric: metric, Wave: d.Wave}, false
}

// OpenMetrics returns the names of the metrics that block the current step.
func (d *Deployment) OpenMetrics() (names []string) {
	if d.IgnoreMetrics != nil {
		return nil
	}
	all := d.Spec.Deploy.Strategy.MetricNames()
	if d.Spec.Deploy.ComparesRequests() {
		all = append(all, TrafficMetric)
	}
	for _, name := range all {
		if v, _ := d.Verdict(name); !v.State.Clears() {
			names = append(names, name)
		}
	}
	return names
}

// VerdictText describes one of d's verdicts in human-readable form.
func (d *Deployment) VerdictText(v MetricVerdict) string {
	then := *d
	then.Wave = v.Wave
	return fmt.Sprintf("%s, %s, %s: %s", v.Metric, then.StepText(), v.State, v.Reason)
}
