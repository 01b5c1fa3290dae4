package fleet

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	measuredDeployments = 5                // spread over FleetConfig.Steady, because machines combine the saves of a burst
	goalsSavedWithin    = 11 * time.Second // by machines
	measuredStatuses    = 9
	statusEvery         = 1100 * time.Millisecond // longer than servers cache counts
)

// processCost is what one process has used.
type processCost struct{ cpuMS, writtenBytes float64 }

// costOf reads the kernel's account. Scheduler statistics are finer than the clock ticks of usageOf.
func costOf(p *devcluster.Proc) (c processCost, err error) {
	dir := fmt.Sprint("/proc/", p.PID())
	threads, err := filepath.Glob(dir + "/task/*/schedstat")
	for _, name := range threads {
		var ns float64
		if failed := scanFile(name, "%f", &ns); !errors.Is(failed, fs.ErrNotExist) { // the thread may have ended
			c.cpuMS, err = c.cpuMS+ns/1e6, errors.Join(err, failed)
		}
	}
	if c.cpuMS == 0 {
		err = errors.Join(err, fmt.Errorf("%s has no scheduler statistics", dir))
	}
	return c, errors.Join(err, scanFile(dir+"/io", "rchar: %f\nwchar: %f", new(float64), &c.writtenBytes))
}

func scanFile(name, format string, into ...any) error {
	text, err := os.ReadFile(name)
	if err == nil {
		_, err = fmt.Sscanf(string(text), format, into...)
	}
	return err
}

// costsDuring returns what each process uses while do runs, and for how long that is.
func costsDuring(procs []*devcluster.Proc, do func() error) ([]processCost, time.Duration, error) {
	costs, began := make([]processCost, len(procs)), time.Now()
	read := func() error {
		for i, p := range procs {
			now, err := costOf(p)
			if err != nil {
				return err
			}
			costs[i] = processCost{now.cpuMS - costs[i].cpuMS, now.writtenBytes - costs[i].writtenBytes}
		}
		return nil
	}
	err := errors.Join(read(), do(), read())
	return costs, time.Since(began), err
}

func (f *fleet) leaderProc(ctx context.Context, api *client.Client) (*devcluster.Proc, error) {
	status, err := api.Leader(ctx)
	if err != nil {
		return nil, err
	}
	if p := f.world.Named(status.Name); p != nil {
		return p, nil
	}
	return nil, fmt.Errorf("the leader %q is no process of the world", status.Name)
}

// measureCosts measures the steady state and, with many apps, single deployments against it.
func (f *fleet) measureCosts(ctx context.Context, api *client.Client) error {
	if f.cfg.Apps == 0 {
		return f.rest(ctx, api)
	}
	if err := f.awaitHealthyApps(ctx, api); err != nil {
		return err
	}
	leader, err := f.leaderProc(ctx, api)
	if err != nil {
		return err
	}
	pause := f.cfg.Steady / measuredDeployments
	if err := retry.Sleep(ctx, goalsSavedWithin); err != nil {
		return err
	}
	procs := append(f.world.WithRole(starling.RoleMachine), leader)
	idle, idleFor, err := costsDuring(procs, func() error { return f.rest(ctx, api) })
	if err != nil {
		return err
	}
	busy, busyFor, err := costsDuring(procs, func() (err error) {
		for i := 0; i < measuredDeployments && err == nil; i++ {
			f.cfg.Tell.Tell("single deployments", float64(i), measuredDeployments, "deployments")
			next := time.Now().Add(pause)
			err = errors.Join(f.deployApp(ctx, api, i), retry.Sleep(ctx, time.Until(next)))
		}
		return err
	})
	if err != nil {
		return err
	}
	var cpu, written, rss []float64
	for i, p := range procs {
		use, err := rig.UsageOf([]int{p.PID()})
		if err != nil {
			return err
		}
		scale := busyFor.Seconds() / idleFor.Seconds()
		cpu, rss = append(cpu, (busy[i].cpuMS-scale*idle[i].cpuMS)/measuredDeployments), append(rss, use.RssMB)
		written = append(written, (busy[i].writtenBytes-scale*idle[i].writtenBytes)/measuredDeployments)
	}
	out := f.res.FleetApps
	out.BystanderCPUMS, out.SpeakerCPUMS, out.LeaderCPUMS = rig.Median(cpu[:realAgents]), slices.Max(cpu[:realAgents]), cpu[realAgents]
	out.BystanderWrittenBytes, out.BystanderRSSMB = rig.Median(written[:realAgents]), rig.Median(rss[:realAgents])
	return f.measureStatus(ctx, leader)
}

func (f *fleet) measureStatus(ctx context.Context, leader *devcluster.Proc) error {
	api, err := leader.Client()
	if err != nil {
		return err
	}
	var cpu []float64
	for i := range measuredStatuses {
		used, _, err := costsDuring([]*devcluster.Proc{leader}, func() error {
			list, err := api.AppStatuses(ctx, poolApp(i))
			if err == nil && (len(list.Apps) != 1 || len(list.Apps[0].Regions) != 1) {
				err = fmt.Errorf("the status of %s has no machines: %+v", poolApp(i), list)
			}
			return err
		})
		if err = errors.Join(err, retry.Sleep(ctx, statusEvery)); err != nil {
			return err
		}
		cpu = append(cpu, used[0].cpuMS)
	}
	f.res.StatusCPUMS = rig.Median(cpu)
	return nil
}
