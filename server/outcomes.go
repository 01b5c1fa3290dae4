package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/starlingdeploy/starling/internal/metric"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// outcomes holds the duration and byte metrics of finished deployments.
type outcomes struct {
	took  *prometheus.HistogramVec
	moved *prometheus.CounterVec
}

func newOutcomes() outcomes {
	o := outcomes{
		took:  metric.Durations("starling_deployment_stage_duration_seconds", "Time spent in each stage, and in total, by deployments that succeeded under this leader.", "stage"),
		moved: metric.Counts("starling_deployment_bytes_total", "Bytes transferred for deployments that finished under this leader, by way: upload, wan, cache, peer, local.", "way"),
	}
	o.add(&starling.Deployment{}) // rate() needs series that start at zero
	return o
}

// add records a finished deployment. Skipped stages are omitted.
func (o outcomes) add(d *starling.Deployment) {
	t, b := &d.Timings, &d.Bytes
	for stage, ms := range map[starling.Phase]int64{
		starling.PhaseQueued: t.QueuedMS, starling.PhaseBuilding: t.BuildMS, starling.PhaseReplicating: t.ReplicateMS,
		starling.PhaseStaging: t.StageMS, starling.PhaseRollingOut: t.RolloutMS, "total": t.TotalMS,
	} {
		if h := o.took.WithLabelValues(string(stage)); ms > 0 && d.Phase == starling.PhaseSucceeded {
			h.Observe(float64(ms) / 1000)
		}
	}
	for way, n := range map[string]int64{"upload": b.New, "wan": b.WAN, "cache": b.CacheOut, "peer": b.Peer, "local": b.Local} {
		o.moved.WithLabelValues(way).Add(float64(max(0, n)))
	}
}
