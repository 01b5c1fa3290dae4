package build

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"time"

	"github.com/starlingdeploy/starling/build/engine"
	"github.com/starlingdeploy/starling/internal/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// findEngineEvery is how soon a worker notices that buildah was installed.
const findEngineEvery = 30 * time.Second

// CheckDockerfiles returns the version of buildah if this user could build Dockerfiles here, or else what to install.
func CheckDockerfiles(ctx context.Context) (version string, err error) {
	dir, err := os.MkdirTemp("", "starling-")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, removeTree(dir)) }()
	w := &Worker{cfg: Config{DataDir: dir}}
	if w.box, err = newBox(ctx, &w.cfg); err != nil {
		return "", err
	}
	found, err := w.findEngine(ctx)
	if err != nil {
		return "", err
	}
	return found.Version.String(), nil
}

// findEngine tests buildah, and records the result for the leader.
func (w *Worker) findEngine(ctx context.Context) (found *engine.Engine, err error) {
	if w.box.sandboxed() {
		limited, cancel := context.WithTimeout(ctx, probeTimeout)
		defer cancel()
		host := engine.Host{Bwrap: w.box.bwrap, Mounts: w.box.systemMounts(), Run: w.engineRunner(starling.DefaultMemoryMB<<20, math.MaxInt64)}
		found, err = engine.Find(limited, host, w.cfg.DataDir)
	} else {
		err = fmt.Errorf("builds of Dockerfiles need the sandbox, but %s", w.box.why)
	}
	if ctx.Err() == nil {
		w.engineErr.Store(&err)
	}
	return found, err
}

// watchEngine repeats a failed test of buildah until ctx ends. Each build of a Dockerfile repeats a successful one.
func (w *Worker) watchEngine(ctx context.Context) {
	for retry.Sleep(ctx, findEngineEvery) == nil {
		if w.dockerfileProblem() != "" {
			w.testEngine(ctx)
		}
	}
}

func (w *Worker) testEngine(ctx context.Context) {
	if _, err := w.findEngine(ctx); err != nil {
		w.log.Debug("cannot build Dockerfiles", "reason", err)
	}
}

// dockerfileProblem says why this worker cannot build Dockerfiles, or returns "".
func (w *Worker) dockerfileProblem() string {
	switch err := w.engineErr.Load(); {
	case err == nil:
		return "buildah has not been tested yet"
	case *err != nil:
		return (*err).Error()
	}
	return ""
}

// engineRunner runs buildah's sandboxes with the limits of a build.
func (w *Worker) engineRunner(memoryBytes, fileBytes int64) engine.Runner {
	return func(ctx context.Context, c engine.Command) error {
		limits, err := w.box.limitFiles(fileBytes)
		if err != nil {
			return err
		}
		options, err := memfile(c.Options)
		if err != nil {
			return err
		}
		t := task{
			argv: append(limits, c.Argv...), dir: "/", env: []string{"PATH=" + defaultPath}, mark: w.newMark(), args: options, info: true,
			output: c.Output, memoryBytes: memoryBytes, maxProcesses: maxProcesses, mountsTmpfs: true,
		}
		return errors.Join(t.run(ctx), options.Close())
	}
}
