package deploy

import (
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control"
)

// planReplication revises a plan's estimate with the throughput measured between regions.
func (s *Service) planReplication(v raftfsm.View, d *starling.Deployment, p *starling.Plan, past *control.Past, regions map[string]rpc.Readiness) {
	t := s.replica.LeaderTerm()
	if t == nil || !beforeGate(d.Phase) {
		return
	}
	now, left := t.Now(), d.Spec.Deploy.Deadline.D()
	if d.ID != "" {
		d, left = t.State.Live(v, d, now), max(d.Deadline.Sub(now), 0).Truncate(time.Second)
	}
	missing := map[string]int64{}
	for _, r := range d.Regions {
		switch ready, answered := regions[r.Name]; {
		case d.Artifact.IsZero():
			missing[r.Name] = past.UploadedBytes()
		case r.Placed || slices.Contains(ready.Placed, d.Artifact):
			missing[r.Name] = 0
		case answered && !slices.Contains(ready.Placed, p.Previous.Artifact):
			missing[r.Name] = control.RemainingBytes(r, p.Bytes.Artifact)
		default:
			missing[r.Name] = min(p.Bytes.New, control.RemainingBytes(r, p.Bytes.Artifact))
		}
	}
	origin := d.Home
	if a, ok := v.Artifact(d.Artifact); ok {
		origin = a.Region
	}
	missing[origin] = 0
	control.Replication{Missing: missing, Links: t.State.LinksInto(d.Regions, now)}.Estimate(d, p, left)
}

func beforeGate(p starling.Phase) bool {
	return p == starling.PhaseQueued || p == starling.PhaseBuilding || p == starling.PhaseReplicating
}
