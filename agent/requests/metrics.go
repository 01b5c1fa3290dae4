package requests

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/starlingdeploy/starling/internal/telemetry/metric"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	exportedReleases = 2 // the running one and the one before
	bucketsPerBound  = 4 // the exported bounds double
)

type releaseTotal struct {
	deployment string
	counts     starling.TrafficCounts
}

func (t *Tracker) totalOf(deployment string) int {
	return slices.IndexFunc(t.totals, func(r releaseTotal) bool { return r.deployment == deployment })
}

// keepTotal makes a release the last to lose its series.
func (t *Tracker) keepTotal(deployment string) {
	total := releaseTotal{deployment: deployment}
	if i := t.totalOf(deployment); i >= 0 {
		total = t.totals[i]
		t.totals = slices.Delete(t.totals, i, i+1)
	}
	t.totals = append(t.totals[max(0, len(t.totals)+1-exportedReleases):], total)
}

func (t *Tracker) addTotal(deployment string, c starling.TrafficCounts) {
	if i := t.totalOf(deployment); i >= 0 {
		t.totals[i].counts = t.totals[i].counts.Add(c)
	}
}

// Export emits the app's request metrics, if there is data.
func (t *Tracker) Export(out metric.Out, app string) {
	t.mu.Lock()
	totals, known := slices.Clone(t.totals), t.report != nil
	t.mu.Unlock()
	if !known {
		return
	}
	for _, r := range totals {
		labels := []string{"app", app, "deployment", r.deployment}
		out.Counter("starling_proxy_requests_total", "HTTP requests to a release.", float64(r.counts.Requests), labels...)
		out.Counter("starling_proxy_request_errors_total", "HTTP requests to a release that have failed.", float64(r.counts.Errors), labels...)
		out <- histogram(r.counts.Latency, prometheus.Labels{"app": app, "deployment": r.deployment})
	}
}

func histogram(latency []int64, labels prometheus.Labels) prometheus.Metric {
	var count uint64
	var seconds float64
	bounds := map[float64]uint64{}
	for i := range starling.LatencyBuckets {
		if i < len(latency) {
			count += uint64(latency[i])
			seconds += float64(latency[i]) * starling.LatencyBound(float64(i)-0.5).Seconds()
		}
		if i%bucketsPerBound == 0 && i < starling.LatencyBuckets-1 { // the last bucket has no upper bound
			bounds[starling.LatencyBound(float64(i)).Seconds()] = count
		}
	}
	desc := prometheus.NewDesc("starling_proxy_request_seconds", "Time until the response head of successful requests. The sum is an estimate.", nil, labels)
	m, err := prometheus.NewConstHistogram(desc, count, seconds, bounds)
	if err != nil {
		return prometheus.NewInvalidMetric(desc, err) // Gather reports the error
	}
	return m
}
