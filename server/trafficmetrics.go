package server

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/replica"
	"github.com/starlingdeploy/starling/server/status"
)

// trafficMetrics exports the request counts of this region's proxies.
type trafficMetrics struct{ requests, errors, latency, machines, noData *prometheus.Desc }

func newTrafficMetrics() trafficMetrics {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help+", in this region; from the leader only.", append([]string{"app"}, labels...), nil)
	}
	return trafficMetrics{
		requests: desc("starling_traffic_requests", "HTTP requests to a release in the last minute", "deployment"),
		errors:   desc("starling_traffic_errors", "Failed HTTP requests to a release in the last minute", "deployment"),
		latency:  desc("starling_traffic_latency_seconds", "Latency of a release's successful requests in the last minute", "deployment", "percentile"),
		machines: desc("starling_traffic_machines", "Machines that run a release and count its requests", "deployment"),
		noData:   desc("starling_traffic_machines_without_data", "Live machines of an app with the HTTP proxy that report no request counts"),
	}
}

func (m trafficMetrics) describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{m.requests, m.errors, m.latency, m.machines, m.noData} {
		out <- d
	}
}

func (m trafficMetrics) collect(out chan<- prometheus.Metric, t *replica.Term, v raftfsm.View) {
	gauge := func(d *prometheus.Desc, value float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
	}
	for _, app := range v.Apps() {
		g, ok := v.Goal(app.Name)
		if !ok || !g.Deploy.HasHTTPProxy() || v.PrivacyKey(app.Name) != "" { // anyone may read metrics
			continue
		}
		fleet := t.State.Cells.Count(g.In(t.State.Conf.Region), t.Now())
		gauge(m.noData, float64(status.MachinesWithoutTraffic(fleet.Counts.Target, fleet.Traffic.All())), g.App)
		for _, r := range fleet.Traffic.All() {
			id := strings.ToValidUTF8(r.Deployment, "?")
			gauge(m.machines, float64(r.Machines), g.App, id)
			gauge(m.requests, float64(r.Recent.AsLogged().Requests), g.App, id)
			gauge(m.errors, float64(r.Recent.AsLogged().Errors), g.App, id)
			if r.Recent.Timed() > 0 {
				gauge(m.latency, r.Recent.Quantile(0.5).Seconds(), g.App, id, "50")
				gauge(m.latency, r.Recent.Quantile(0.99).Seconds(), g.App, id, "99")
			}
		}
	}
}
