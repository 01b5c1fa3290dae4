package distribute

import (
	"context"
	"time"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	// benchQuiet keeps cells as they were formed while a measurement lasts.
	benchQuiet = "24h"
	// idleFor is how long idle agents are watched.
	idleFor = 20 * time.Second
)

// CellsResult tells of the cells that the machines formed, and what a machine's agent takes:
// that must follow the size of its cell, and not that of its region. Figures are over the machines.
type CellsResult struct {
	Size          int         `json:"size"` // machines of a cell at most
	Sizes         []int       `json:"sizes"`
	AgentRSSMB    rig.Spread  `json:"agent_rss_mb"`              // resident memory, some time after the deployment
	AgentOwnMB    rig.Spread  `json:"agent_own_mb"`              // of it what is no file's: the rest is the program, which all share
	AgentCPUS     float64     `json:"agent_cpu_s"`               // processor time of the median machine from its start to the deployment's end
	AgentIdleCPU  rig.Spread  `json:"agent_idle_cpu"`            // share of a core while nothing is deployed
	AgentIdleSent *rig.Spread `json:"agent_idle_sent,omitempty"` // bytes a second meanwhile, headers included; of hosts of their own
	ServerIdleCPU float64     `json:"server_idle_cpu"`           // share of a core, likewise
}

// measureCells looks at a world whose deployment is over.
func (c *SwarmConfig) measureCells(ctx context.Context, s *rig.Stand, w *rig.Cluster) (*CellsResult, error) {
	cells, err := w.API.Cells(ctx)
	if err != nil {
		return nil, err
	}
	out := &CellsResult{Size: c.CellSize}
	for _, one := range cells {
		out.Sizes = append(out.Sizes, one.Machines)
	}
	machines := w.WithRole(starling.RoleMachine)
	worked, err := rig.UsageOfEach(machines)
	if err != nil {
		return nil, err
	}
	out.AgentCPUS = rig.SpreadOf(worked, func(u rig.Usage) float64 { return u.CpuS }).Median
	if err := pass(ctx, c.Rest, "letting the agents come to rest", c.Tell); err != nil {
		return nil, err
	}
	return out, out.watchIdle(ctx, s, w, machines, c.Tell)
}

// watchIdle measures what the agents take while nothing is deployed.
func (r *CellsResult) watchIdle(ctx context.Context, s *rig.Stand, w *rig.Cluster, machines []*devcluster.Proc, tell trial.Progress) error {
	before, err := idleUsage(s, w, machines)
	if err != nil {
		return err
	}
	if err := pass(ctx, idleFor, "watching idle agents", tell); err != nil {
		return err
	}
	after, err := idleUsage(s, w, machines)
	if err != nil {
		return err
	}
	span := after.at.Sub(before.at).Seconds()
	shares, sent := make([]float64, len(machines)), make([]float64, len(after.sent))
	for i := range machines {
		shares[i] = (after.agents[i].CpuS - before.agents[i].CpuS) / span
	}
	for i := range sent {
		sent[i] = float64(after.sent[i]-before.sent[i]) / span
	}
	same := func(v float64) float64 { return v }
	r.AgentIdleCPU = rig.SpreadOf(shares, same)
	if len(sent) > 0 {
		over := rig.SpreadOf(sent, same)
		r.AgentIdleSent = &over
	}
	r.AgentRSSMB = rig.SpreadOf(after.agents, func(u rig.Usage) float64 { return u.RssMB })
	r.AgentOwnMB = rig.SpreadOf(after.agents, func(u rig.Usage) float64 { return u.OwnMB })
	r.ServerIdleCPU = (after.server.CpuS - before.server.CpuS) / span
	return nil
}

// look is what a world had used by a time.
type look struct {
	at     time.Time
	agents []rig.Usage
	server rig.Usage // the first one
	sent   []int64   // bytes, by machine; none without hosts of their own
}

func idleUsage(s *rig.Stand, w *rig.Cluster, machines []*devcluster.Proc) (l look, err error) {
	l.at = time.Now()
	if l.agents, err = rig.UsageOfEach(machines); err != nil {
		return l, err
	}
	if l.server, err = rig.UsageOf([]int{w.WithRole(starling.RoleServer)[0].PID()}); err != nil || s == nil {
		return l, err
	}
	counted, err := s.Lab.Counters()
	if err != nil {
		return l, err
	}
	for _, c := range counted[1+s.Seeds:] {
		l.sent = append(l.sent, c.OutBytes)
	}
	return l, nil
}

// pass lets time pass, and tells of it.
func pass(ctx context.Context, d time.Duration, what string, tell trial.Progress) error {
	began := time.Now()
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for time.Since(began) < d {
		tell.Tell(what, time.Since(began).Round(time.Second).Seconds(), d.Seconds(), "s")
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}
