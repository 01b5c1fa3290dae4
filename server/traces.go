package server

import (
	"cmp"
	"context"
	"log/slog"
	"math"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/telemetry/tracing"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/raft/replica"
)

const traceEvery = time.Second

// trace exports the spans of this region's deployments that end during a term. They are built from the stored
// deployment, so leader changes do not affect them.
func (s *Server) trace(ctx context.Context, t *replica.Term) error {
	for after := t.FirstIndex; ; {
		ended := retry.Sleep(ctx, traceEvery)
		v := s.Replica.View()
		if s.cfg.Tracer.On() {
			events, _ := v.EventsAfter(after, math.MaxInt32, raftfsm.MaxEventsKept)
			for _, e := range events {
				if e.Type != starling.EventDeploymentPhase || !e.Phase.Terminal() {
					continue
				}
				if d, ok := s.Replica.FindDeployment(v, e.Deployment); ok && d.Home == s.cfg.Region {
					traceDeployment(s.cfg.Tracer, d)
				}
			}
		}
		if after = v.Index(); ended != nil {
			return ended
		}
	}
}

func traceDeployment(tracer *tracing.Tracer, d *starling.Deployment) {
	root := tracer.Root(d.ID, "deploy "+d.App, d.CreatedAt)
	at := func(ms int64) time.Time { return d.CreatedAt.Add(time.Duration(ms) * time.Millisecond) }
	span := func(name string, fromMS, toMS int64, attrs ...slog.Attr) {
		if toMS > fromMS {
			root.BeginAt(name, at(fromMS)).EndAt(at(toMS), "", attrs...)
		}
	}
	took := d.Took()
	built := took.QueuedMS + took.BuildMS
	placed := built + took.ReplicateMS
	span(string(starling.PhaseQueued), 0, took.QueuedMS)
	span(string(starling.PhaseBuilding), took.QueuedMS, built)
	span(string(starling.PhaseReplicating), built, placed)
	span(string(starling.PhaseStaging), placed, placed+took.StageMS)
	if d.Approval != nil || took.ApprovalMS > 0 {
		span(string(starling.PhaseAwaitingApproval), placed+took.StageMS, took.TotalMS-took.RolloutMS)
	}
	span(string(starling.PhaseRollingOut), took.TotalMS-took.RolloutMS, took.TotalMS)
	for _, r := range d.Times {
		span("region", cmp.Or(r.FirstByteMS, built), max(r.PlacedMS, r.AllStagedMS), slog.String("region", r.Region))
	}
	failure := ""
	if d.Phase == starling.PhaseFailed {
		first, _, _ := strings.Cut(d.Reason, "\n") // the other lines quote a log
		failure = cmp.Or(first, string(d.Phase))
	}
	root.EndAt(d.EndedAt, failure,
		slog.String("deployment", d.ID), slog.String("app", d.App), slog.String("sha", d.SHA), slog.String("phase", string(d.Phase)),
		slog.String("actor", d.Actor), slog.Bool("cache_hit", d.CacheHit), slog.Int64("bytes", d.Bytes.Artifact),
		slog.Int("machines.target", d.Machines.Target), slog.Int("machines.healthy", d.Machines.Healthy), slog.Int("machines.failed", d.Machines.Failed))
}
