package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// brokenMetrics exports the number of broken nodes.
type brokenMetrics struct{ nodes *prometheus.Desc }

func newBrokenMetrics() brokenMetrics {
	return brokenMetrics{prometheus.NewDesc("starling_nodes_broken",
		"Nodes in this region that are alive but cannot do their work, by role and fault; from the leader only.", []string{"role", "fault"}, nil)}
}

func (m brokenMetrics) collect(out chan<- prometheus.Metric, all []starling.BrokenNode) {
	type series struct {
		role  starling.Role
		fault starling.NodeFault
	}
	counts := map[series]int{}
	for _, role := range []starling.Role{starling.RoleMachine, starling.RoleWorker, starling.RoleCache} {
		counts[series{role, starling.FaultDiskFull}] = 0 // so that a sum by role is never empty
	}
	for _, n := range all {
		if !n.Fault.Known() { // nodes must not choose label values
			n.Fault = "other"
		}
		counts[series{n.Role, n.Fault}]++
	}
	for s, n := range counts {
		out <- prometheus.MustNewConstMetric(m.nodes, prometheus.GaugeValue, float64(n), string(s.role), string(s.fault))
	}
}
