package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/worker/egress"
	"github.com/starlingdeploy/starling/worker/engine"
)

const (
	// findEngineEvery is how soon a worker notices that an engine was installed.
	findEngineEvery = 30 * time.Second
	// engineFile, in the data directory, is only read. 0.7.0 wrote "buildah" there to keep a worker's cached layers in use.
	engineFile = "dockerfile-engine"
)

// CheckEngine refuses a Config.Engine that New would refuse.
func CheckEngine(name string) error {
	if !slices.Contains([]engine.Name{"", engine.BuildKit, engine.Buildah}, engine.Name(name)) {
		return starling.Invalidf("worker.dockerfile_engine", "%.40q: use buildkit or buildah", name)
	}
	return nil
}

// engineOrder returns the engines that a worker may use, the preferred one first.
func engineOrder(cfg *Config) ([]engine.Name, error) {
	stored, err := os.ReadFile(filepath.Join(cfg.DataDir, engineFile))
	if cfg.Engine != "" || engine.Name(stored) == engine.Buildah {
		return []engine.Name{cmp.Or(engine.Name(cfg.Engine), engine.Buildah)}, nil
	}
	return []engine.Name{engine.BuildKit, engine.Buildah}, ignoreMissing(err)
}

// foundEngine is the result of testing the engines.
type foundEngine struct {
	*engine.Engine        // nil if none works
	problem        error  // why the preferred ones do not
	installed      string // what was tested, if the result holds until that changes
}

// String names the engine, and for buildah says why it is not BuildKit.
func (f *foundEngine) String() string {
	if f.Name == engine.BuildKit {
		return f.Engine.String()
	}
	return fmt.Sprintf("%s, whose images can differ from Docker's. BuildKit is recommended (%s)", f.Engine, strings.Join(strings.Fields(f.problem.Error()), " "))
}

// CheckDockerfiles describes the engine of a new worker of this user, or else returns what to install.
func CheckDockerfiles(ctx context.Context) (description string, err error) {
	dir, err := os.MkdirTemp("", "starling-")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, removeTree(dir)) }()
	w := &Worker{cfg: Config{DataDir: dir}, engines: []engine.Name{engine.BuildKit, engine.Buildah}}
	if w.box, err = newBox(ctx, &w.cfg); err != nil {
		return "", err
	}
	found := w.findEngine(ctx)
	if found.Engine == nil {
		return "", found.problem
	}
	return found.String(), nil
}

// Engine describes the engine with which the worker builds Dockerfiles, or returns "" if it has none.
func (w *Worker) Engine() string {
	if found := w.engine.Load(); found != nil && found.Engine != nil {
		return found.String()
	}
	return ""
}

// findEngine returns the first engine that works, and records it for the leader.
func (w *Worker) findEngine(ctx context.Context) *foundEngine {
	installed := engine.Installed(engine.BuildKit) + "\n" + engine.Installed(engine.Buildah)
	if last := w.engine.Load(); last != nil && last.Engine != nil && last.installed == installed {
		return last
	}
	found := &foundEngine{installed: installed}
	if !slices.Contains(w.engines, engine.BuildKit) {
		found.problem = errors.New(`BuildKit is not enabled: set dockerfile_engine = "buildkit" in the agent file's worker block`)
	}
	host := engine.Host{Bwrap: w.box.bwrap, Mounts: w.box.systemMounts(), Run: w.engineRunner(starling.DefaultMemoryMB<<20, math.MaxInt64, nil)}
	for _, name := range w.engines {
		if !w.box.sandboxed() {
			found.problem = fmt.Errorf("builds of Dockerfiles need the sandbox, but %s", w.box.why)
			break
		}
		limited, cancel := context.WithTimeout(ctx, probeTimeout)
		e, err := engine.Find(limited, name, host, w.cfg.DataDir)
		if cancel(); err == nil {
			found.Engine = e
			break
		}
		if engine.Installed(name) != "" { // it may work next time
			found.installed = ""
		}
		found.problem = errors.Join(found.problem, err)
	}
	if ctx.Err() == nil {
		w.engine.Store(found)
	}
	return found
}

// doubtEngine has the engine tested again, after a build has failed with it.
func (w *Worker) doubtEngine() {
	if last := w.engine.Load(); last != nil {
		w.engine.Store(&foundEngine{Engine: last.Engine, problem: last.problem})
	}
}

// watchEngine keeps the worker's report current until ctx ends.
func (w *Worker) watchEngine(ctx context.Context) {
	for retry.Sleep(ctx, findEngineEvery) == nil {
		w.findEngine(ctx)
	}
}

// dockerfileSupport is the worker's report to the leader.
func (w *Worker) dockerfileSupport() rpc.DockerfileSupport {
	switch found := w.engine.Load(); {
	case found == nil:
		return rpc.DockerfileSupportOf("the engines have not been tested yet")
	case found.Engine == nil:
		return rpc.DockerfileSupportOf(strings.ReplaceAll(found.problem.Error(), "\n", "; "))
	default:
		return rpc.DockerfileSupport{Able: true, BuildKit: found.Name == engine.BuildKit}
	}
}

// engineRunner runs an engine's sandboxes with the limits of a build. network may be nil.
func (w *Worker) engineRunner(memoryBytes, fileBytes int64, network *egress.Network) engine.Runner {
	return func(ctx context.Context, c engine.Command) error {
		limits, err := w.box.limitFiles(fileBytes)
		if err != nil {
			return err
		}
		options, err := memfile(slices.Concat(c.Options, egressOptions(network)))
		if err != nil {
			return err
		}
		t := task{
			argv: append(limits, c.Argv...), dir: "/", env: []string{"PATH=" + defaultPath}, mark: w.newMark(), args: options, info: true,
			output: c.Output, memoryBytes: memoryBytes, maxProcesses: maxProcesses, mountsTmpfs: true, egress: network,
		}
		return errors.Join(t.run(ctx), options.Close())
	}
}

// EngineProblem says why the worker cannot build Dockerfiles, or returns "".
func (w *Worker) EngineProblem() string { return w.dockerfileSupport().Problem }
