package server

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// censusMetrics exports what `starling status --check` is based on.
type censusMetrics struct{ machines, converged, rolling *prometheus.Desc }

func newCensusMetrics() censusMetrics {
	return censusMetrics{
		machines: prometheus.NewDesc("starling_app_machines",
			"An app's machines in all regions, by the release that they report: wanted, other or unknown; from the leader only.", []string{"app", "release"}, nil),
		rolling: prometheus.NewDesc("starling_app_rolling_out",
			"1 while a deployment of the app is rolling out, and otherwise no series; from the leader only.", []string{"app"}, nil),
		converged: prometheus.NewDesc("starling_app_converged",
			"1 if all of an app's machines are known to run the wanted release and are healthy; from the leader only.", []string{"app"}, nil),
	}
}

func (m censusMetrics) describe(out chan<- *prometheus.Desc) {
	out <- m.machines
	out <- m.converged
	out <- m.rolling
}

func (m censusMetrics) collect(out chan<- prometheus.Metric, v raftfsm.View, list *starling.AppStatusList) {
	for _, a := range slices.Concat(list.Apps, list.Deleted) {
		c, converged := a.Census, 0.0
		if c.Converged {
			converged = 1
		}
		out <- prometheus.MustNewConstMetric(m.converged, prometheus.GaugeValue, converged, a.Name)
		if g, ok := v.Goal(a.Name); ok {
			if d, ok := v.Deployment(g.Deployment); ok && d.Phase == starling.PhaseRollingOut {
				out <- prometheus.MustNewConstMetric(m.rolling, prometheus.GaugeValue, 1, a.Name)
			}
		}
		for release, n := range map[string]int{"wanted": c.Wanted, "other": c.Other, "unknown": c.Unknown} {
			out <- prometheus.MustNewConstMetric(m.machines, prometheus.GaugeValue, float64(n), a.Name, release)
		}
	}
}
