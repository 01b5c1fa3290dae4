package worker

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/internal/builds/buildinputs"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/worker/egress"
)

// runBuild runs the app's command or Dockerfile, and says in words why it failed. It returns the time that
// everything made of the commit has, in seconds since 1970: the commit's or, by
// SOURCE_DATE_EPOCH, the app's own (reproducible-builds.org/specs/source-date-epoch). If the command reads tags, facts records them.
func (w *Worker) runBuild(ctx context.Context, job *rpc.Job, arch string, ws workspace, guard *diskGuard, got commit, facts *artifact.Build, out *buildLog) (epoch int64, err error) {
	env := w.envWith(job.App.Build.Env)
	if err := addSecrets(env, job.App.Build.Secrets, job.Secrets); err != nil {
		return 0, err
	}
	env["STARLING_SHA"] = got.id
	env["STARLING_APP"] = job.App.Name
	if arch != "" {
		env["STARLING_ARCH"], env["GOARCH"] = arch, arch
	}
	epoch, err = strconv.ParseInt(env["SOURCE_DATE_EPOCH"], 10, 64)
	if err != nil || epoch < 0 {
		epoch = max(got.at.Unix(), 0)
	}
	if _, set := env["SOURCE_DATE_EPOCH"]; !set {
		env["SOURCE_DATE_EPOCH"] = strconv.FormatInt(epoch, 10)
	}
	network, err := w.planNetwork(ctx, job.App.Build, ws, out)
	if err != nil {
		return 0, err
	}
	var run func(context.Context) error
	if ws.docker == nil {
		run = w.prepareCommand(ctx, &job.App, ws, env, network, out)
	} else if run, err = ws.docker.prepare(ctx, ws, arch, env, network); err == nil {
		facts.BaseImages, facts.Engine = strings.Join(ws.docker.bases, " "), ws.docker.engine.Engine.String()
	} else {
		return 0, err
	}
	watch := watchTags(filepath.Join(ws.src(), ".git"))
	err = w.runLimited(ctx, job.App.Build, ws.docker, run, guard, out)
	tagsWereRead, watchErr := watch.end()
	if watchErr != nil {
		w.log.Debug("cannot watch a checkout's tags", "err", watchErr)
	}
	if tagsWereRead {
		facts.Tags = string(buildinputs.DigestTags(got.tags))
	}
	return epoch, err
}

// prepareCommand returns a function that runs an app's build command.
func (w *Worker) prepareCommand(ctx context.Context, app *starling.App, ws workspace, env map[string]string, network *egress.Network, out *buildLog) func(context.Context) error {
	if err := w.useCargoCache(ctx, app, ws, env); err != nil {
		out.printf("Cargo builds without its cache: %v", err)
	}
	spec := app.Build
	c := command{
		argv: spec.Command, ws: ws, env: env, mark: w.newMark(), network: spec.Network, egress: network,
		memoryBytes: spec.MemoryMB << 20, diskBytes: spec.DiskMB << 20,
	}
	out.printf("running %s", strings.Join(spec.Command, " "))
	return func(ctx context.Context) error { return w.box.run(ctx, &c, out) }
}

// runLimited applies a build's timeout to run, and explains its errors.
func (w *Worker) runLimited(ctx context.Context, spec *starling.BuildSpec, docker *dockerBuild, run func(context.Context) error, guard *diskGuard, out *buildLog) error {
	out.begin()
	timeout := spec.Timeout.D()
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, &timeoutError{timeout})
	defer cancel()
	err := run(ctx)
	if err == nil {
		return nil
	}
	exit, ok := errors.AsType[*exitError](err)
	if !ok {
		if late, ok := errors.AsType[*timeoutError](err); ok {
			return withLog(late.Error(), out)
		}
		return err
	}
	if lerr := guard.check(); lerr != nil {
		return lerr // it could write no more, and ended before the guard saw it
	}
	if exit.tooBig() {
		return &limitError{"disk", fmt.Sprintf("%d MB", spec.DiskMB)}
	}
	if docker != nil {
		w.doubtEngine()
		return docker.failure(exit)
	}
	return commandFailure(exit, spec.Command[0], out, w.box.sandboxed(), spec.Network)
}
