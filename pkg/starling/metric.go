package starling

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Metric is a Prometheus query for canary analysis of every wave. Each series in the result must stay within all bounds.
type Metric struct {
	Source string `json:"source,omitempty"` // the name of a Prometheus in the servers' agent files
	// Query is PromQL. $machines stands for the label matchers of one release's machines, $window for Window.
	Query  string    `json:"query"`
	Window Duration  `json:"window,omitempty"`
	Delay  *Duration `json:"delay,omitempty"` // time between a wave becoming healthy and the start of its first window

	Min *float64 `json:"min,omitempty"`
	Max *float64 `json:"max,omitempty"`
	// MinRatio and MaxRatio are factors of the old release's value; Margin widens the bounds that they give.
	MinRatio *float64 `json:"min_ratio,omitempty"`
	MaxRatio *float64 `json:"max_ratio,omitempty"`
	Margin   float64  `json:"margin,omitempty"`

	Failures int      `json:"failures,omitempty"` // windows in a row out of bounds that fail the deployment
	Patience Duration `json:"patience,omitempty"` // the deployment fails after this long without a usable result
}

// Bounds of metrics.
const (
	MaxMetrics          = 8 // of an app
	maxMetricQueryBytes = 4096
	maxMetricFailures   = 100
)

var placeholderRE = regexp.MustCompile(`\$\{?[A-Za-z_]\w*\}?`)

// Relative reports whether m compares with the old release.
func (m *Metric) Relative() bool { return m.MinRatio != nil || m.MaxRatio != nil }

// Takes returns the time between a wave becoming healthy and the first evaluation.
func (m *Metric) Takes() time.Duration { return m.Window.D() + cmp.Or(m.Delay, new(Duration)).D() }

// PromQL returns the query with $machines replaced by the label matchers, and $window by Window.
func (m *Metric) PromQL(matchers string) string {
	return strings.NewReplacer("$machines", matchers, "$window", fmt.Sprintf("%dms", m.Window.D().Milliseconds())).Replace(m.Query)
}

// BoundsText describes the bounds in human-readable form.
func (m *Metric) BoundsText() string {
	var out []string
	add := func(bound *float64, format, sign string) {
		if bound == nil {
			return
		}
		text := fmt.Sprintf(format, *bound)
		if sign != "" && m.Margin > 0 {
			text += fmt.Sprintf(" %s %g", sign, m.Margin)
		}
		out = append(out, text)
	}
	add(m.Min, "at least %g", "")
	add(m.Max, "at most %g", "")
	add(m.MinRatio, "at least %g × old", "-")
	add(m.MaxRatio, "at most %g × old", "+")
	return strings.Join(out, ", ")
}

// MetricNames returns the names of the metrics, sorted.
func (s *Strategy) MetricNames() []string { return slices.Sorted(maps.Keys(s.Metrics)) }

// MetricsTake returns the least time in which a wave passes all metrics.
func (s *Strategy) MetricsTake() (longest time.Duration) {
	for _, m := range s.Metrics {
		longest = max(longest, m.Takes())
	}
	return longest
}

func (s *Strategy) setMetricDefaults() {
	s.Metrics = maps.Clone(s.Metrics) // copies of a spec share it
	for name, m := range s.Metrics {
		m.Source, m.Failures = cmp.Or(m.Source, "default"), cmp.Or(m.Failures, 1)
		m.Delay = cmp.Or(m.Delay, new(Duration(30*time.Second)))
		setDur(&m.Window, 2*time.Minute)
		setDur(&m.Patience, 5*time.Minute)
		s.Metrics[name] = m
	}
}

func (d *DeploySpec) checkMetrics() error {
	const block = "deploy.strategy.metric"
	s := &d.Strategy
	if len(s.Metrics) > MaxMetrics {
		return Invalidf(block, "%d metrics exceed the limit of %d", len(s.Metrics), MaxMetrics)
	}
	steps := len(s.Waves) * max(1, len(s.Regions))
	for _, name := range s.MetricNames() {
		m, field := s.Metrics[name], block+"."+name
		if err := cmp.Or(CheckName(block, name), CheckName(field+".source", m.Source), m.checkQuery(field+".query"), m.checkBounds(field), m.checkTimes(field)); err != nil {
			return err
		}
		if all := time.Duration(steps) * m.Takes(); all >= d.Deadline.D() {
			return Invalidf(field+".window", "delay and window across all waves take %s, but deploy.deadline is %s: raise the deadline or shorten them", all, d.Deadline)
		}
	}
	return nil
}

func (m *Metric) checkQuery(field string) error {
	if strings.TrimSpace(m.Query) == "" || len(m.Query) > maxMetricQueryBytes {
		return Invalidf(field, "want a PromQL query of 1 to %d bytes", maxMetricQueryBytes)
	}
	for _, word := range placeholderRE.FindAllString(m.Query, -1) {
		if name := strings.TrimSuffix(word, "}"); name != "$machines" && name != "$window" {
			return Invalidf(field, "%.40q is not a known placeholder: use $machines and $window", name)
		}
	}
	if m.Relative() && !strings.Contains(m.Query, "$machines") {
		return Invalidf(field, "returns the same result for both releases, so a ratio is meaningless: add $machines to its labels, as in up{$machines}")
	}
	return nil
}

func (m *Metric) checkBounds(field string) error {
	for _, b := range []struct {
		name   string
		value  *float64
		signed bool
	}{{"min", m.Min, true}, {"max", m.Max, true}, {"min_ratio", m.MinRatio, false}, {"max_ratio", m.MaxRatio, false}, {"margin", &m.Margin, false}} {
		switch {
		case b.value == nil:
		case math.IsNaN(*b.value) || math.IsInf(*b.value, 0):
			return Invalidf(field+"."+b.name, "want a finite number")
		case *b.value < 0 && !b.signed:
			return Invalidf(field+"."+b.name, "is negative: want 0 or more")
		}
	}
	switch {
	case m.Min == nil && m.Max == nil && !m.Relative():
		return Invalidf(field, "has no threshold: set max, min, max_ratio or min_ratio")
	case m.Min != nil && m.Max != nil && *m.Min > *m.Max:
		return Invalidf(field+".min", "is above max, so nothing would pass: swap them")
	case m.MinRatio != nil && m.MaxRatio != nil && *m.MinRatio > *m.MaxRatio:
		return Invalidf(field+".min_ratio", "is above max_ratio, so nothing would pass: swap them")
	case m.Margin != 0 && !m.Relative():
		return Invalidf(field+".margin", "only applies to a ratio: also set max_ratio or min_ratio")
	case m.Failures < 1 || m.Failures > maxMetricFailures:
		return Invalidf(field+".failures", "%d is not between 1 and %d", m.Failures, maxMetricFailures)
	}
	return nil
}

func (m *Metric) checkTimes(field string) error {
	return cmp.Or(checkPeriod(field+".window", &m.Window, time.Second), checkPeriod(field+".delay", m.Delay, 0), checkPeriod(field+".patience", &m.Patience, time.Second))
}

func checkPeriod(field string, d *Duration, least time.Duration) error {
	if d != nil && (d.D() < least || d.D() > MaxDeadline) {
		return Invalidf(field, "%s is not between %s and %s", d, least, MaxDeadline)
	}
	return nil
}

// Sample is one series in the answer to a metric's query.
type Sample struct {
	Labels map[string]string
	Value  float64
}

// CheckIgnoreMetrics validates the reason for ignoring a deployment's metrics. An empty one means that they are not ignored.
func CheckIgnoreMetrics(reason string) error {
	if reason != "" && strings.TrimSpace(reason) == "" || len(reason) > MaxReasonBytes {
		return Invalidf("ignore_metrics", "requires a reason of 1 to %d bytes", MaxReasonBytes)
	}
	return nil
}
