package worker

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/starlingdeploy/starling/internal/telemetry/metric"
)

// Values of the result label.
const (
	buildDone    = "done"
	buildFailed  = "failed"
	buildGivenUp = "given_up"
)

func newBuildDurations() *prometheus.HistogramVec {
	h := metric.Durations("starling_worker_build_duration_seconds", "Duration of this worker's builds, by result: done, failed, given_up.", "result")
	for _, result := range []string{buildDone, buildFailed, buildGivenUp} {
		h.WithLabelValues(result) // export the series at zero, so that rate() sees the first build
	}
	return h
}

// Metrics returns a collector of what the worker does.
func (w *Worker) Metrics() prometheus.Collector {
	return metric.Readings(func(out metric.Out) {
		w.mu.Lock()
		busy, slots := len(w.holding), w.slots
		w.mu.Unlock()
		for state, n := range map[string]int{"busy": busy, "idle": max(0, slots-busy)} {
			out.Gauge("starling_worker_slots", "This worker's slots, by state: busy, idle.", float64(n), "state", state)
		}
		out.Flag("starling_worker_sandboxed", "1 if this worker's builds run in a sandbox.", w.box.sandboxed())
		out.All(w.took)
	})
}
