package soak

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/rig/lab"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	maxApps      = 20 // for which the disks are sized
	roundTimeout = 3 * time.Minute
	pollEvery    = 250 * time.Millisecond
)

func (c *config) run(ctx context.Context, tell trial.Progress) (res *result, err error) {
	network, err := lab.Up(1) // for its loopback
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, network.Down()) }()
	disks := map[starling.Role]uint64{
		starling.RoleServer: 256 << 20, starling.RoleMachine: 64 << 20,
		starling.RoleCache:  64 << 20,          // which the first thousand deployments fill
		starling.RoleWorker: (4096 + 64) << 20, // with less than 4 GiB free it removes all mirrors, which would hide growth
	}
	w, err := rig.Plan{Bin: c.bin, Dir: c.dir, Size: c.size, Tell: tell, Disks: disks}.New()
	if err != nil {
		return nil, err
	}
	if err = w.Start(ctx); err == nil {
		res, err = c.rounds(ctx, w, tell)
	}
	if err = errors.Join(err, trial.Wrong(w.Crashed())); err != nil {
		err = fmt.Errorf("%w; the logs are in %s", err, w.Dir)
	}
	w.Keep = c.keep || err != nil
	return res, errors.Join(err, w.Close())
}

// rounds deploys all apps at once, again and again, and measures between the rounds.
func (c *config) rounds(ctx context.Context, w *rig.Cluster, tell trial.Progress) (*result, error) {
	if c.fill {
		if err := fillArtifacts(ctx, w, &app{index: maxApps + 1, cluster: w}, tell); err != nil {
			return nil, fmt.Errorf("fill the table of artifacts: %w", err)
		}
	}
	apps := make([]*app, c.apps)
	for i := range apps {
		apps[i] = &app{index: i, cluster: w, machines: w.WithRole(starling.RoleMachine)}
	}
	rounds := c.deployments / c.apps
	res := newResult(rounds)
	for round := range rounds {
		if err := together(ctx, apps, func(a *app, ctx context.Context) error { return a.step(ctx, a.actionAt(round)) }); err != nil {
			return nil, fmt.Errorf("round %d: %w", round+1, err)
		}
		if err := res.measure(round, w, apps); err != nil {
			return nil, err
		}
		tell.Tell("deploying", float64((round+1)*c.apps), float64(c.deployments), "deployments")
	}
	return res, deleteAll(ctx, w, apps)
}

func together(ctx context.Context, apps []*app, f func(*app, context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	return rig.Each(apps, f)(ctx)
}

// deleteAll deletes the remaining apps, and checks that workers and machines keep no files of any app.
func deleteAll(ctx context.Context, w *rig.Cluster, apps []*app) error {
	err := together(ctx, apps, func(a *app, ctx context.Context) error {
		if a.current == "" {
			return nil
		}
		return a.step(ctx, deletion)
	})
	if err != nil {
		return err
	}
	return rig.Eventually(ctx, pollEvery, roundTimeout, func() error {
		for _, pattern := range []string{"build/mirror*/*", "build/cache/*", "build/bases/*", "build/checkouts/*", "build/saved/*", "machine/apps/*/releases/*"} {
			left, err := filepath.Glob(filepath.Join(w.Dir, "*", "data", pattern))
			if err != nil {
				return err
			}
			if len(left) > 0 {
				return trial.Wrong(fmt.Errorf("%s remains after all apps were deleted", left[0]))
			}
		}
		return nil
	})
}
