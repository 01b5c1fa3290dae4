package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// linkMetrics exports the links into this region. Only the receiving
// region's leader does so, which gives one series per pair and direction.
type linkMetrics struct {
	rtt, loss, throughput, connections, active *prometheus.Desc
}

func newLinkMetrics() linkMetrics {
	desc := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc(name, help+"; from the leader only.", []string{"peer_region"}, nil)
	}
	return linkMetrics{
		rtt:         desc("starling_link_round_trip_seconds", "Mean round-trip time between this region's caches and another region's"),
		loss:        desc("starling_link_loss_ratio", "Fraction of packets lost on the link from another region"),
		throughput:  desc("starling_link_throughput_bytes_per_second", "Rate of the current or last sustained transfer from another region, 0 before the first"),
		connections: desc("starling_link_connections", "Connections over which this region's caches fetch from another region"),
		active:      desc("starling_link_active", "1 while this region's caches are fetching from another region"),
	}
}

func (m linkMetrics) describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{m.rtt, m.loss, m.throughput, m.connections, m.active} {
		out <- d
	}
}

func (m linkMetrics) collect(out chan<- prometheus.Metric, links []starling.RegionLink) {
	for _, l := range links {
		gauge := func(d *prometheus.Desc, v float64) {
			out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, l.From)
		}
		if l.RTTMS > 0 {
			gauge(m.rtt, l.RTTMS/1000)
			gauge(m.loss, l.Loss)
		}
		gauge(m.throughput, float64(l.BytesPerSecond))
		gauge(m.connections, float64(l.Connections))
		active := 0.0
		if l.Active {
			active = 1
		}
		gauge(m.active, active)
	}
}
