package update

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/prometheus/procfs"

	"github.com/starlingdeploy/starling/bench/lab"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/world"
)

const (
	appName        = "bench"
	pollEvery      = 100 * time.Millisecond
	ticksPerSecond = 100 // in /proc

	// Work after a deployment counts, until the agents use less than idleCPU seconds in idleFor.
	idleFor       = 500 * time.Millisecond
	idleCPU       = 0.025
	maxIdleChecks = 20
)

// cluster has a server, a cache, a worker and the machines, each on its own host.
type cluster struct {
	*world.World
	network *lab.Lab
	api     *client.Client
	src     *source
}

func (c *config) measureStarling(ctx context.Context, src *source, dir string, out costs) (err error) {
	r := &cluster{src: src}
	if r.network, err = lab.Up(3 + c.machines); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.network.Down()) }()
	var hosts []world.Host
	for _, h := range r.network.Hosts() {
		hosts = append(hosts, world.Host{IP: h.IP, Prefix: h.Prefix(), Dial: h.Dial})
	}
	if r.World, err = world.New(c.bin, dir, world.Size{Regions: 1, Servers: 1, Caches: 1, Workers: 1, Machines: c.machines}, hosts...); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, trial.Wrong(r.Crashed()), r.Close(), os.RemoveAll(dir)) }()
	if err := r.start(ctx); err != nil {
		return err
	}
	for _, step := range []struct {
		name, script string
		rounds       int
	}{{stepFirst, src.change, 1}, {stepEarly, src.change, 1}, {stepUpdate, src.change, c.rounds}, {stepInsertion, src.insert, 1}} {
		if step.script == "" {
			continue
		}
		if out[step.name], err = median(step.rounds, func() (cost, error) { return r.deploy(ctx, step.script) }); err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
	}
	for _, m := range r.WithRole(starling.RoleMachine) {
		err = errors.Join(err, src.compare(ctx, filepath.Join(filepath.Dir(m.Config), "data/machine/apps", appName, "current")))
	}
	return err
}

func (r *cluster) start(ctx context.Context) error {
	if err := r.Start(); err != nil {
		return err
	}
	clients, err := r.Ready(ctx)
	if err != nil {
		return err
	}
	r.api = clients["r1"]
	_, err = r.api.ApplyApp(ctx, starling.App{
		Name: appName, Source: starling.SourceSpec{Git: r.src.repo},
		Build: &starling.BuildSpec{Command: []string{"true"}, Output: "out", DiskMB: 20_000},
		Deploy: starling.DeploySpec{
			Keep: 2, Run: []string{"sleep", "1000000"}, Drain: starling.Duration(time.Millisecond), Strategy: starling.Strategy{Waves: []string{"100%"}},
			Health: &starling.Health{Exec: []string{"true"}, HealthyAfter: starling.Duration(time.Millisecond)},
		},
	}, nil)
	return err
}

// deploy commits a change and measures its deployment.
func (r *cluster) deploy(ctx context.Context, script string) (none cost, _ error) {
	if err := r.src.edit(ctx, script); err != nil {
		return none, err
	}
	sha, commitErr := r.src.commit(ctx)
	before, err := r.totals()
	if err = errors.Join(commitErr, err); err != nil {
		return none, err
	}
	d, err := r.api.Submit(ctx, starling.Submission{App: appName, SHA: sha})
	if err == nil {
		d, err = r.api.Wait(ctx, d.ID, pollEvery, nil)
	}
	if err != nil {
		return none, err
	}
	if d.Phase != starling.PhaseSucceeded {
		return none, trial.Wrong(fmt.Errorf("the deployment is %s: %s", d.Phase, d.Reason))
	}
	c, err := r.totalsWhenIdle(ctx)
	c.subtract(before)
	c.Wall = d.EndedAt.Sub(d.CreatedAt).Seconds()
	return c, err
}

func (r *cluster) totalsWhenIdle(ctx context.Context) (cost, error) {
	now, err := r.totals()
	for i := 0; i < maxIdleChecks && err == nil; i++ {
		before := now.CPU + now.WorkerCPU
		if err = retry.Sleep(ctx, idleFor); err == nil {
			now, err = r.totals()
		}
		if now.CPU+now.WorkerCPU-before < idleCPU {
			break
		}
	}
	return now, err
}

// totals reads the kernel's counters of the agents, which include their exited children.
func (r *cluster) totals() (c cost, _ error) {
	traffic, err := r.network.Counters()
	if err != nil {
		return c, err
	}
	machines := float64(len(r.WithRole(starling.RoleMachine)))
	for i, p := range r.Procs {
		proc, err := procfs.NewProc(p.PID())
		if err != nil {
			return c, err
		}
		stat, statErr := proc.Stat()
		counters, err := proc.IO()
		if err = errors.Join(statErr, err); err != nil {
			return c, err
		}
		cpu, written := (float64(stat.UTime+stat.STime)+float64(stat.CUTime+stat.CSTime))/ticksPerSecond, float64(counters.WriteBytes)
		switch p.Role {
		case starling.RoleMachine:
			c.CPU += cpu / machines
			c.Written += written / machines
			c.Wire += float64(traffic[i].InBytes+traffic[i].OutBytes) / machines
		case starling.RoleWorker:
			c.WorkerCPU, c.WorkerWritten = cpu, written
		case starling.RoleCache:
			c.CacheCPU = cpu
		}
	}
	return c, nil
}
