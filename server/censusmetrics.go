package server

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// censusMetrics exports what `starling status --check` is based on.
type censusMetrics struct{ machines, converged *prometheus.Desc }

func newCensusMetrics() censusMetrics {
	return censusMetrics{
		machines: prometheus.NewDesc("starling_app_machines",
			"An app's machines in all regions, by the release that they report: wanted, other or unknown; from the leader only.", []string{"app", "release"}, nil),
		converged: prometheus.NewDesc("starling_app_converged",
			"1 if all of an app's machines are known to run the wanted release and are healthy; from the leader only.", []string{"app"}, nil),
	}
}

func (m censusMetrics) describe(out chan<- *prometheus.Desc) {
	out <- m.machines
	out <- m.converged
}

func (m censusMetrics) collect(out chan<- prometheus.Metric, list *starling.AppStatusList) {
	for _, a := range slices.Concat(list.Apps, list.Deleted) {
		c, converged := a.Census, 0.0
		if c.Converged {
			converged = 1
		}
		out <- prometheus.MustNewConstMetric(m.converged, prometheus.GaugeValue, converged, a.Name)
		for release, n := range map[string]int{"wanted": c.Wanted, "other": c.Other, "unknown": c.Unknown} {
			out <- prometheus.MustNewConstMetric(m.machines, prometheus.GaugeValue, float64(n), a.Name, release)
		}
	}
}
