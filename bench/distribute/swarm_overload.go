package distribute

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/transport"
)

// Symptoms counts log lines that a healthy cluster does not write, over all its processes since their start.
type Symptoms struct {
	GossipDropped int `json:"gossip_dropped"`
	MembersFailed int `json:"members_failed"`
	PathsLost     int `json:"paths_lost"`
	TCPFallbacks  int `json:"tcp_fallbacks"`
	LeftTrees     int `json:"left_trees"`
}

func countSymptoms(procs []*devcluster.Proc) (*Symptoms, error) {
	s := &Symptoms{}
	for _, p := range procs {
		log, err := os.ReadFile(p.Log)
		if err != nil {
			return nil, err
		}
		s.GossipDropped += bytes.Count(log, []byte("handler queue full"))
		s.MembersFailed += bytes.Count(log, []byte("EventMemberFailed"))
		s.LeftTrees += bytes.Count(log, []byte("leaving the trees"))
		s.PathsLost += bytes.Count(log, []byte(transport.LostPathMessage))
		s.TCPFallbacks += bytes.Count(log, []byte(transport.TCPFallbackMessage))
	}
	return s, nil
}

// runAgain deploys new random content until cfg.Deployments have succeeded on every machine.
// It returns the time to the last machine of each further deployment.
func (d *distribution) runAgain(ctx context.Context, seed uint64) (lastS []float64, err error) {
	for i := 1; i < d.cfg.Deployments; i++ {
		d.cfg.Tell.Tell("pushing the next artifact", float64(i), float64(d.cfg.Deployments), "deployments")
		artifact, err := d.cfg.pushRandom(ctx, d.world.API, d.world.Dir, seed+uint64(i)<<8, nil)
		if err != nil {
			return nil, err
		}
		if err := d.run(ctx, artifact.Digest); err != nil {
			return nil, fmt.Errorf("deployment %d: %w", i+1, err)
		}
		lastS = append(lastS, d.round.LastS)
	}
	return lastS, nil
}

// settle waits until a large cluster has finished gossiping about its own start, as rivals are measured
// only once they have started. It gives up after settleWithin.
func (c SwarmConfig) settle(ctx context.Context, a *rig.Account) error {
	const (
		fewMachines  = 20
		settleWithin = 2 * time.Minute
		idleSeconds  = 2
		// Cores that count as idle: in all, and for each machine.
		idleCores, idleCoresEach = 0.15, 0.004
	)
	if c.Machines < fewMachines {
		return nil
	}
	c.Tell.Tell("waiting until the cluster is idle", 0, 0, "")
	for end, idle := time.Now().Add(settleWithin), 0; idle < idleSeconds && time.Now().Before(end); {
		before, err := a.Usage()
		began := time.Now()
		if err = errors.Join(err, retry.Sleep(ctx, time.Second)); err != nil {
			return err
		}
		after, err := a.Usage()
		if err != nil {
			return err
		}
		if idle++; (after.CpuS-before.CpuS)/time.Since(began).Seconds() > idleCores+idleCoresEach*float64(c.Machines) {
			idle = 0
		}
	}
	return nil
}
