// Package metric has the Prometheus helpers that all roles share: values computed at scrape time (metric.go), and HTTP
// request metrics by route (http.go). packaging/monitoring/METRICS.md lists every metric.
package metric

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Readings adapts a function to prometheus.Collector. It is called for each scrape, possibly concurrently, and omits
// unknown values.
type Readings func(Out)

// Describe implements prometheus.Collector. It sends no descriptors, because the set of metrics varies between scrapes.
func (Readings) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (r Readings) Collect(out chan<- prometheus.Metric) { r(out) }

// Out receives the metrics of one scrape. Its methods take labels as alternating names and values.
type Out chan<- prometheus.Metric

// Gauge emits a gauge.
func (o Out) Gauge(name, help string, v float64, labels ...string) {
	o.emit(prometheus.GaugeValue, name, help, v, labels)
}

// Counter emits a counter: a total since the process started.
func (o Out) Counter(name, help string, v float64, labels ...string) {
	o.emit(prometheus.CounterValue, name, help, v, labels)
}

// Flag emits a gauge that is 1 if set is true, and 0 otherwise.
func (o Out) Flag(name, help string, set bool, labels ...string) {
	v := 0.0
	if set {
		v = 1
	}
	o.Gauge(name, help, v, labels...)
}

// All emits the metrics of other collectors.
func (o Out) All(collectors ...prometheus.Collector) {
	for _, c := range collectors {
		c.Collect(o)
	}
}

func (o Out) emit(kind prometheus.ValueType, name, help string, v float64, pairs []string) {
	labels := prometheus.Labels{}
	for i := 0; i+1 < len(pairs); i += 2 {
		labels[pairs[i]] = pairs[i+1]
	}
	desc := prometheus.NewDesc(name, help, nil, labels)
	m, err := prometheus.NewConstMetric(desc, kind, v)
	if err != nil {
		m = prometheus.NewInvalidMetric(desc, err) // Gather reports the error
	}
	o <- m
}

// Counts returns a counter with labels.
func Counts(name, help string, labels ...string) *prometheus.CounterVec {
	return prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
}

// Latencies returns a histogram in seconds, with buckets from 0.5 ms to one minute.
func Latencies(name, help string, labels ...string) *prometheus.HistogramVec {
	buckets := []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 10, 60}
	return prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets}, labels)
}

// Durations returns a histogram in seconds, with buckets from 100 ms to one hour.
func Durations(name, help string, labels ...string) *prometheus.HistogramVec {
	buckets := []float64{.1, .25, .5, 1, 2.5, 5, 10, 30, 60, 120, 300, 600, 900, 1800, 3600}
	return prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets}, labels)
}

// Since adds the time since began to a histogram.
func Since(h *prometheus.HistogramVec, began time.Time, labelValues ...string) {
	h.WithLabelValues(labelValues...).Observe(time.Since(began).Seconds())
}
