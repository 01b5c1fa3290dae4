package update

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/prometheus/procfs"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/rig/lab"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	appName        = "bench"
	pollEvery      = 100 * time.Millisecond
	ticksPerSecond = 100 // in /proc

	// Work after a deployment counts, until the agents use less than idleCPU seconds in idleFor. That is longer than
	// the delay before an agent makes its spare copy.
	idleFor       = 1500 * time.Millisecond
	idleCPU       = 0.075
	maxIdleChecks = 20
)

// cluster has a server, a cache, a worker and the machines, each on its own host. A pusher replaces the worker.
type cluster struct {
	*rig.Cluster
	network *lab.Lab
	src     *source
	cfg     *config

	gitDir   string // holds the worker's git wrapper
	pushAddr string
}

// newNetwork creates hosts, and limits all of their links to the configured rate.
func (c *config) newNetwork(hosts int) (*lab.Lab, error) {
	network, err := lab.Up(hosts)
	if err != nil || c.rateMbit == 0 {
		return network, err
	}
	for _, h := range network.Hosts() {
		if err := network.Shape(h, float64(c.rateMbit)); err != nil {
			return nil, errors.Join(err, network.Down())
		}
	}
	return network, nil
}

func (r *cluster) plan(dir string) (rig.Plan, error) {
	hosts := r.network.Hosts()
	p := rig.Plan{Bin: r.cfg.bin, Dir: dir, Size: devcluster.Size{Regions: 1, Servers: 1, Caches: 1, Machines: r.cfg.machines}}
	if r.cfg.push {
		p.Hosts = hosts[:len(hosts)-1]
		return p, nil
	}
	p.Size.Workers, p.Hosts = 1, hosts
	p.Prefix = func(_ string, role starling.Role, _ lab.Host) []string {
		if role != starling.RoleWorker {
			return nil
		}
		return []string{"env", "PATH=" + r.gitDir + ":" + os.Getenv("PATH")}
	}
	return p, installGitWrapper(r.gitDir)
}

func (c *config) measureStarling(ctx context.Context, src *source, dir string, out costs) (err error) {
	r := &cluster{src: src, cfg: c, gitDir: filepath.Join(dir, "git-wrapper")}
	if r.network, err = c.newNetwork(3 + c.machines); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.network.Down()) }()
	plan, err := r.plan(dir)
	if err != nil {
		return err
	}
	if r.Cluster, err = plan.New(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, trial.Wrong(r.Crashed()), r.Close()) }()
	if c.push {
		if err := r.proxyAPI(); err != nil {
			return err
		}
	}
	if err := r.Start(ctx); err != nil {
		return err
	}
	if _, err := r.API.ApplyApp(ctx, r.app(), nil); err != nil {
		return err
	}
	early := cmp.Or(r.app().Deploy.Keep, starling.DefaultKeep) - 1
	for _, step := range []struct {
		name, script string
		rounds       int
	}{{stepFirst, src.change, 1}, {stepEarly, src.change, early}, {stepUpdate, src.change, c.rounds}, {stepInsertion, src.insert, 1}} {
		if step.script == "" {
			continue
		}
		if out[step.name], err = median(step.rounds, func() (cost, error) { return r.deploy(ctx, step.script) }); err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
	}
	for _, m := range r.WithRole(starling.RoleMachine) {
		err = errors.Join(err, src.compare(ctx, filepath.Join(m.AppDir(appName), "current")))
	}
	return err
}

func (r *cluster) app() starling.App {
	app := starling.App{
		Name: appName, Source: starling.SourceSpec{Git: r.src.repo},
		Build: &starling.BuildSpec{Command: []string{"true"}, Output: "out", DiskMB: 20_000},
		Deploy: starling.DeploySpec{
			Keep: 2, Run: []string{"sleep", "1000000"}, Drain: starling.Duration(time.Millisecond), Strategy: starling.Strategy{Waves: []string{"100%"}},
			Health: &starling.Health{Exec: []string{"true"}, HealthyAfter: starling.Duration(time.Millisecond)},
		},
	}
	if r.src.rewritten {
		app.Build, app.Deploy = &starling.BuildSpec{Command: []string{"cp", "-R", "out", "dist"}, Output: "dist"}, starling.DeploySpec{}
	}
	if r.cfg.push {
		app.Source, app.Build = starling.SourceSpec{}, nil
	}
	return app
}

// deploy makes a change and measures its deployment.
func (r *cluster) deploy(ctx context.Context, script string) (cost, error) {
	began := time.Now()
	if err := r.src.edit(ctx, script); err != nil {
		return cost{}, err
	}
	if r.cfg.push {
		return r.deployPushed(ctx, time.Since(began))
	}
	return r.deployCommitted(ctx)
}

func (r *cluster) deployPushed(ctx context.Context, build time.Duration) (none cost, _ error) {
	_, _, syncErr := shell(ctx, r.src.dir(), "sync -f .")
	before, err := r.totals()
	if err = errors.Join(syncErr, err); err != nil {
		return none, err
	}
	began := time.Now()
	digest, pushed, err := r.push(ctx)
	if err != nil {
		return none, err
	}
	c, d, err := r.submit(ctx, starling.Submission{App: appName, Artifact: digest}, before)
	if err != nil {
		return none, err
	}
	c.Wall = d.EndedAt.Sub(began).Seconds()
	c.Starling, c.Build, c.Push, c.SenderCPU = c.Wall, build.Seconds(), pushed.Push, pushed.SenderCPU
	return c, nil
}

func (r *cluster) deployCommitted(ctx context.Context) (none cost, _ error) {
	sha, commitErr := r.src.commit(ctx)
	before, err := r.totals()
	if err = errors.Join(commitErr, err); err != nil {
		return none, err
	}
	c, d, err := r.submit(ctx, starling.Submission{App: appName, SHA: sha}, before)
	if err != nil {
		return none, err
	}
	log, err := os.ReadFile(filepath.Join(r.gitDir, "git.log"))
	c.Git, c.GitCPU = gitTime(string(log), d.CreatedAt, d.EndedAt)
	c.Wall, c.Build = d.EndedAt.Sub(d.CreatedAt).Seconds(), float64(d.AppTime.CommandMS)/1e3
	c.Starling = c.Wall - c.Git - c.Build
	return c, err
}

// submit waits for a deployment, and returns how much the totals have grown.
func (r *cluster) submit(ctx context.Context, s starling.Submission, before cost) (none cost, _ *starling.Deployment, _ error) {
	d, err := rig.Deploy(ctx, r.API, s, pollEvery)
	if err != nil {
		return none, nil, err
	}
	c, err := r.totalsWhenIdle(ctx)
	c.subtract(before)
	return c, d, err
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
	sender := traffic[len(traffic)-1] // the pusher, unless there is a worker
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
			c.SenderCPU, sender = float64(stat.UTime+stat.STime)/ticksPerSecond, traffic[i]
		case starling.RoleCache:
			c.CacheCPU = cpu
		}
	}
	c.Sent, c.Received = float64(sender.OutBytes), float64(sender.InBytes)
	return c, nil
}
