package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/telemetry/tracing"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Bounds of hooks.
const (
	hookHeadBytes  = 192 << 10 // kept of the output's beginning
	hookTailBytes  = starling.MaxHookLogBytes - hookHeadBytes - 256
	hookLeasePause = 5 * time.Second // between tries, at most, while no leader grants any
	hookReportFor  = 2 * time.Minute // retries of telling the end of a hook, even past the deadline
	hookReasonRoom = 256             // bytes of a reason that the leader adds to
)

// HookLeader is what a worker needs of the leader of its region to run hooks; *rpc.Client
// satisfies it.
type HookLeader interface {
	HookLease(ctx context.Context, req rpc.HookLeaseRequest) (*rpc.HookJob, error)
	HookHeartbeat(ctx context.Context, id string, req rpc.HookCall) error
	HookLog(ctx context.Context, id string, req rpc.HookLogRequest) (int64, error)
	HookEnd(ctx context.Context, id string, req rpc.HookEndRequest) error
}

// Artifacts reads from the caches of the region; *blobcache.Region satisfies it.
type Artifacts interface {
	Chunk(ctx context.Context, d starling.Digest, buf []byte) ([]byte, error)
	Manifest(ctx context.Context, artifact starling.Digest) (envelope []byte, err error)
}

// runsHooks reports whether this worker runs hooks beside its builds.
func (c *Config) runsHooks() bool { return c.Hooks != nil && c.Artifacts != nil && c.Verify != nil }

// hooks leases and runs hooks, one after the other, until ctx ends: beside the builds, since
// a deployment that waits for a hook should not wait for a build of another.
func (w *Worker) hooks(ctx context.Context) {
	b := retry.Backoff{Min: 100 * time.Millisecond, Max: hookLeasePause}
	for ctx.Err() == nil {
		began := time.Now()
		job, err := w.askForHook(ctx)
		switch {
		case job != nil:
			b.Reset()
			w.runHook(ctx, job)
			continue
		case err == nil && time.Since(began) >= time.Second: // a long poll that ended without a hook
			b.Reset()
			continue
		case err != nil && ctx.Err() == nil:
			w.log.Debug("cannot lease hooks", "err", err) // that of builds says so louder
		}
		if waitToAsk(ctx, &b, err) != nil {
			return
		}
	}
}

func (w *Worker) askForHook(ctx context.Context) (*rpc.HookJob, error) {
	if err := w.quickTest(ctx); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, leaseWait+callTimeout)
	defer cancel()
	return w.cfg.Hooks.HookLease(ctx, rpc.HookLeaseRequest{WaitMS: leaseWait.Milliseconds(), Secrets: true, Acknowledges: true})
}

// runHook runs a hook and tells how it ended. It returns when nothing of it is left.
func (w *Worker) runHook(ctx context.Context, job *rpc.HookJob) {
	began := time.Now()
	call := rpc.HookCall{Hook: job.Run.Name(), Lease: job.Run.Lease}
	log := w.log.With("deployment", job.Deployment, "app", job.App.Name, "hook", call.Hook, "attempt", job.Run.Attempt)
	log.Info("hook begins", "lease", call.Lease)
	out := newLog(hookHeadBytes, hookTailBytes)
	out.conceal(job.Secrets)
	w.box.introduce(out)
	jobCtx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var beside sync.WaitGroup
	beside.Go(func() { w.hookHeartbeats(jobCtx, job.Deployment, call, cancel) })
	streamed, stopStream := w.streamBeside(jobCtx, func(ctx context.Context, offset int64, data []byte) (int64, error) {
		return w.cfg.Hooks.HookLog(ctx, job.Deployment, rpc.HookLogRequest{HookCall: call, Offset: offset, Data: data})
	}, out, cancel)

	var again *rpc.WorkerFault
	started := false
	err := w.doHook(jobCtx, job, out, func() { started = true })
	if !started { // a command that may have had effects is not repeated
		err = w.diagnose(jobCtx, err)
		again = retryOf(err)
	}
	if err != nil {
		first, _, _ := strings.Cut(err.Error(), "\n") // the rest is from this log
		out.printf("hook %s: %s", call.Hook, first)
	} else {
		out.printf("hook %s done in %s", call.Hook, time.Since(began).Round(time.Millisecond))
	}
	text := out.finish()
	if jobCtx.Err() == nil { // else nobody waits for it
		select {
		case <-streamed:
		case <-time.After(flushTimeout):
		}
		end := rpc.HookEndRequest{HookCall: call, Failed: err != nil, Retry: again, Output: text, Sandboxed: w.box.sandboxed()}
		if err != nil {
			end.Reason = starling.Clip(err.Error(), starling.MaxReasonBytes-hookReasonRoom)
		}
		err = errors.Join(err, w.tellHookEnd(jobCtx, job, end))
	}
	stopStream()
	cause := context.Cause(jobCtx)
	cancel(nil)
	<-streamed
	beside.Wait()
	switch {
	case cause != nil || err != nil && isLost(err):
		log.Info("hook given up", "reason", cmp.Or(cause, err))
	case err != nil:
		log.Info("hook failed", "reason", err, "took", time.Since(began))
	default:
		log.Info("hook done", "took", time.Since(began))
	}
}

func (w *Worker) tellHookEnd(ctx context.Context, job *rpc.HookJob, end rpc.HookEndRequest) error {
	ctx, cancel := context.WithTimeout(ctx, hookReportFor)
	defer cancel()
	return w.deliver(ctx, func(ctx context.Context) error { return w.cfg.Hooks.HookEnd(ctx, job.Deployment, end) })
}

// hookHeartbeats renews the lease until ctx ends, as heartbeats does for builds.
func (w *Worker) hookHeartbeats(ctx context.Context, id string, call rpc.HookCall, cancel context.CancelCauseFunc) {
	every := min(rpc.HookHeartbeatEvery, w.heartbeatEvery*2)
	for pause := time.Duration(0); retry.Sleep(ctx, pause) == nil; pause = every {
		err := w.call(ctx, func(ctx context.Context) error { return w.cfg.Hooks.HookHeartbeat(ctx, id, call) })
		if err != nil && isLost(err) {
			cancel(&lostError{err})
			return
		}
		if err != nil && ctx.Err() == nil {
			w.log.Debug("heartbeat of a hook", "deployment", id, "hook", call.Hook, "err", err)
		}
	}
}

// doHook lays the artifact out and runs the hook in it. Its errors are fit for people. It calls starting before the command.
func (w *Worker) doHook(ctx context.Context, job *rpc.HookJob, out *buildLog, starting func()) (failure error) {
	span := w.cfg.Tracer.Begin(job.Deployment, "hook")
	defer func() { span.End(tracing.Failed(failure)) }()
	hooks, argv := job.Run.Of(&job.App.Deploy.Hooks), job.Run.Command(&job.App.Deploy.Hooks)
	if hooks == nil || len(argv) == 0 {
		return starling.Invalidf("hook", "app %s has no hook %s", job.App.Name, job.Run.Name())
	}
	ctx, cancel := context.WithDeadlineCause(ctx, localDeadline(job.Deadline, job.Now), errors.New("the deployment's deadline passed during the hook"))
	defer cancel()
	dir, err := os.MkdirTemp(filepath.Join(w.cfg.DataDir, "work"), "hook-")
	if err != nil {
		return fmt.Errorf("workspace: %w", err)
	}
	ws := workspace{dir: dir, cache: filepath.Join(dir, "cache")}
	defer func() {
		if left := removeTree(dir); left != nil { // how the hook ended stands; the next start of the worker tries again
			w.log.Warn("cannot remove the workspace of a hook", "dir", dir, "err", left)
		}
	}()
	if err := ws.make(); err != nil {
		return err
	}
	m, err := w.layOut(ctx, ws, job.Artifact, out)
	if err != nil {
		return preferCause(ctx, suspectError{fmt.Errorf("artifact %s: %w", job.Artifact.Short(), err)})
	}
	limits := starling.BuildSpec{MemoryMB: starling.DefaultMemoryMB, DiskMB: starling.DefaultDiskMB}
	if job.App.Build != nil {
		limits = *job.App.Build
	}
	size := m.Bytes()
	var root *hookRoot
	if spec := &job.App.Deploy; spec.Container != nil {
		if root, err = w.unpackHookRoot(ctx, spec, ws, !hooks.NoNetwork); err != nil {
			return preferCause(ctx, err)
		}
		size *= 3 // the unpacked copy, whose small files take whole blocks
	}
	guard := &diskGuard{dirs: []string{dir}, limitBytes: limits.DiskMB<<20 + size, minFree: w.cfg.MinFreeBytes, makeRoom: w.makeRoom}
	ctx, unwatch := guard.beside(ctx)
	defer unwatch()
	env, err := w.hookEnv(job, hooks, root)
	if err != nil {
		return err
	}
	argv, _ = starling.ExpandArgs(job.App.Deploy.EscapeLiterals(argv, nil), func(name string) (string, bool) { v, ok := env[name]; return v, ok }) // as on machines
	c := command{
		argv: argv, ws: ws, root: root, env: env, mark: w.newMark(), network: !hooks.NoNetwork,
		memoryBytes: limits.MemoryMB << 20, diskBytes: guard.limitBytes,
	}
	if err := w.readyForHook(ctx, job); err != nil {
		return err
	}
	starting()
	out.printf("hook %s on worker %s of region %s, attempt %d: %s", job.Run.Name(), w.cfg.Name, w.cfg.Region, job.Run.Attempt, strings.Join(argv, " "))
	return w.runBounded(ctx, &c, hooks.Timeout.D(), out)
}

// readyForHook tests the worker and confirms its lease, while the hook can still move to another worker safely.
func (w *Worker) readyForHook(ctx context.Context, job *rpc.HookJob) error {
	if err := w.fullTest(ctx); err != nil {
		return err
	}
	return w.deliver(ctx, func(ctx context.Context) error {
		return w.cfg.Hooks.HookHeartbeat(ctx, job.Deployment, rpc.HookCall{Hook: job.Run.Name(), Lease: job.Run.Lease})
	})
}

// runBounded runs a hook's command and says in words why it failed.
func (w *Worker) runBounded(ctx context.Context, c *command, timeout time.Duration, out *buildLog) error {
	out.begin()
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, &timeoutError{timeout})
	defer cancel()
	err := w.box.run(ctx, c, out)
	if exit, ok := errors.AsType[*exitError](err); ok {
		return withLog(exit.Error(), out)
	}
	if _, ok := errors.AsType[*timeoutError](err); ok {
		return withLog(fmt.Sprintf("timed out after %s: killed", timeout), out)
	}
	return err
}

// hookEnv returns the variables of a hook beside those of every build.
func (w *Worker) hookEnv(job *rpc.HookJob, hooks *starling.OnceHooks, root *hookRoot) (map[string]string, error) {
	told := map[string]string{}
	for k, v := range map[string]string{
		"APP": job.App.Name, "DEPLOYMENT": job.Deployment, "REGION": job.Run.Region, "SHA": job.SHA,
		"ARTIFACT": job.Artifact.String(), "ROLLBACK_OF": job.RollbackOf,
		"HOOK": job.Run.Name(), "HOOK_ATTEMPT": strconv.Itoa(job.Run.Attempt),
		"HOOK_KEY": job.Deployment + "/" + job.Run.Name(), "HOOK_TOKEN": strconv.FormatUint(job.Run.Lease, 10),
	} {
		told["STARLING_"+k] = v
	}
	base := maps.Clone(told)
	if root == nil { // for PATH = "bin:$PATH"
		base["PATH"] = expandPath(cmp.Or(w.cfg.Env["PATH"], "$PATH"), w.box.path)
	}
	if err := addSecrets(base, hooks.Secrets, job.Secrets); err != nil {
		return nil, err
	}
	// What names a variable of machines alone is left as it stands: the release itself is refused where it is not set.
	env, _ := job.App.Deploy.Variables(&starling.Node{Region: job.Run.Region}, base)
	if root != nil { // the app's values can refer to the image's variables, as on machines
		withImage := maps.Clone(root.env)
		maps.Copy(withImage, base)
		withImage, _ = job.App.Deploy.Variables(&starling.Node{Region: job.Run.Region}, withImage)
		for name := range env {
			env[name] = withImage[name]
		}
	}
	overlayEnv(env, expandSecrets(hooks, env))
	maps.Copy(env, told)
	env = w.envWith(env)
	if path, set := env["PATH"]; set && root != nil {
		env["PATH"] = expandPath(path, root.env["PATH"])
	}
	return env, nil
}

// expandSecrets returns a hook's own variables. Values that refer to one of its secrets are
// expanded from env. All others are literal, which stored specs rely on.
func expandSecrets(hooks *starling.OnceHooks, env map[string]string) map[string]string {
	out := maps.Clone(hooks.Env)
	for name, text := range hooks.Env {
		usesSecret := false
		expanded, _ := starling.Expand(text, func(ref string) (string, bool) {
			usesSecret = usesSecret || slices.Contains(hooks.Secrets, ref)
			if value, ok := hooks.Env[ref]; ok && ref != name {
				return value, true
			}
			value, ok := env[ref]
			return value, ok
		})
		if usesSecret {
			out[name] = expanded
		}
	}
	return out
}

// layOut fetches an artifact from the region's caches and puts its files where a build's
// checkout would be.
func (w *Worker) layOut(ctx context.Context, ws workspace, digest starling.Digest, out *buildLog) (*starling.Manifest, error) {
	from := &loggedArtifacts{from: w.cfg.Artifacts, out: out}
	m, err := artifact.Fetch(ctx, ws.dir, digest, from, func(envelope []byte, want starling.Digest) (*starling.Manifest, []byte, error) {
		m, payload, err := w.cfg.Verify(envelope, want)
		if err == nil {
			m, err = m.ForArch(runtime.GOARCH)
		}
		return m, payload, err
	}, w.uploadFor)
	if err != nil {
		return nil, err
	}
	if err := os.Remove(ws.src()); err != nil { // it is empty
		return nil, err
	}
	return m, os.Rename(filepath.Join(ws.dir, artifact.FilesDir), ws.src())
}
