package soak

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/bench/rig/lab"
	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	maxApps      = 20 // for which the disks are sized
	roundTimeout = 3 * time.Minute
	pollEvery    = 250 * time.Millisecond
)

// diskMiB is the size of a role's disk. The first thousand deployments fill that of the cache.
func diskMiB(role starling.Role) int {
	switch role {
	case starling.RoleWorker:
		return 4096 + 64 // with less than 4 GiB free it removes all mirrors, which would hide growth
	case starling.RoleServer:
		return 256
	default:
		return 64
	}
}

func dataDir(p *devcluster.Proc) string { return filepath.Join(filepath.Dir(p.Config), "data") }

func (c *config) run(ctx context.Context, tell trial.Progress) (_ *result, err error) {
	network, err := lab.Up(1) // for its loopback
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, network.Down()) }()
	dir, err := os.MkdirTemp(c.dir, "starling-soak-")
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = fmt.Errorf("%w; the logs are in %s", err, dir)
		} else if !c.keep {
			err = os.RemoveAll(dir)
		}
	}()
	w, err := devcluster.New(c.bin, dir, c.size)
	if err != nil {
		return nil, err
	}
	var disks []string
	defer func() {
		err = errors.Join(err, trial.Wrong(w.Crashed()), w.Close())
		for _, disk := range disks {
			err = errors.Join(err, unix.Unmount(disk, unix.MNT_DETACH))
		}
	}()
	for _, p := range w.Procs {
		if err := os.Mkdir(dataDir(p), 0o700); err != nil {
			return nil, err
		}
		if err := unix.Mount("starling-soak", dataDir(p), "tmpfs", 0, fmt.Sprintf("size=%dm,mode=0755", diskMiB(p.Role))); err != nil {
			return nil, fmt.Errorf("mount the disk of %s: %w", p.Name, err)
		}
		disks = append(disks, dataDir(p))
	}
	if err := w.Start(); err != nil {
		return nil, err
	}
	return c.rounds(ctx, w, tell)
}

// rounds deploys all apps at once, again and again, and measures between the rounds.
func (c *config) rounds(ctx context.Context, w *devcluster.World, tell trial.Progress) (*result, error) {
	clients, err := w.Ready(ctx)
	if err != nil {
		return nil, err
	}
	if c.fill {
		if err := fillArtifacts(ctx, w, &app{index: maxApps + 1, api: clients["r1"], root: w.Dir}, tell); err != nil {
			return nil, fmt.Errorf("fill the table of artifacts: %w", err)
		}
	}
	apps := make([]*app, c.apps)
	for i := range apps {
		apps[i] = &app{index: i, api: clients["r1"], root: w.Dir, machines: w.WithRole(starling.RoleMachine)}
	}
	rounds := c.deployments / c.apps
	res := newResult(rounds)
	for round := range rounds {
		if err := together(ctx, apps, func(ctx context.Context, a *app) error { return a.step(ctx, a.actionAt(round)) }); err != nil {
			return nil, fmt.Errorf("round %d: %w", round+1, err)
		}
		if err := res.measure(round, w, apps); err != nil {
			return nil, err
		}
		tell.Tell("deploying", float64((round+1)*c.apps), float64(c.deployments), "deployments")
	}
	return res, deleteAll(ctx, w, apps)
}

func together(ctx context.Context, apps []*app, f func(context.Context, *app) error) error {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	g, ctx := errgroup.WithContext(ctx)
	for _, a := range apps {
		g.Go(func() error { return f(ctx, a) })
	}
	return g.Wait()
}

// deleteAll deletes the remaining apps, and checks that workers and machines keep no files of any app.
func deleteAll(ctx context.Context, w *devcluster.World, apps []*app) error {
	err := together(ctx, apps, func(ctx context.Context, a *app) error {
		if a.current == "" {
			return nil
		}
		return a.step(ctx, deletion)
	})
	if err != nil {
		return err
	}
	return eventually(ctx, func() error {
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

// eventually repeats a check until it passes, for roundTimeout at most.
func eventually(ctx context.Context, check func() error) error {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	for {
		if err := check(); err == nil || retry.Sleep(ctx, pollEvery) != nil {
			return err
		}
	}
}
