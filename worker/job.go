package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/internal/builds/buildinputs"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/telemetry/metric"
	"github.com/starlingdeploy/starling/internal/telemetry/tracing"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const maxEnvBytes = 64 << 10

// lostError ends a build whose result nobody wants any more.
type lostError struct{ err error }

func (e *lostError) Error() string { return "lease lost: " + e.err.Error() }
func (e *lostError) Unwrap() error { return e.err }

// timeoutError says that a build did not end in time.
type timeoutError struct{ after time.Duration }

func (e *timeoutError) Error() string {
	return fmt.Sprintf("build killed: timed out after %s; if it was not stuck, raise timeout in the app's build block", e.after)
}

// build does one job and tells the leader. It is the job's owner: it logs the outcome,
// and returns when no process, goroutine or file of the job is left.
func (w *Worker) build(ctx context.Context, job *rpc.Job) {
	began := time.Now()
	w.clock.set(job.Now)
	job = new(*job)
	job.Deadline = localDeadline(job.Deadline, job.Now)
	log := w.log.With("deployment", job.Deployment, "app", job.App.Name, "sha", job.SHA, "attempt", job.Attempt)
	log.Info("build begins", "lease", job.Lease)
	out := newBuildLog()
	out.conceal(job.Secrets)
	w.box.introduce(out)

	jobCtx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var beside sync.WaitGroup // heartbeats: until the leader knows the result
	list := newDraft(w.cfg.Blobs, w.draftEvery)
	beside.Go(func() { w.heartbeats(jobCtx, job, list, cancel) })
	streamed, stopStream := w.streamBeside(jobCtx, w.logOf(job), out, cancel)

	span := w.cfg.Tracer.Begin(job.Deployment, "build")
	done, tidyUp, err := w.make(tracing.With(jobCtx, span), job, out, list)
	err = w.diagnose(jobCtx, err)
	span.End(tracing.Failed(err), slog.Int("attempt", job.Attempt))
	if err != nil {
		first, _, _ := strings.Cut(err.Error(), "\n") // the rest is from this log
		out.printf("%s", first)
	} else {
		out.printf("done: %s in %s", done.manifest, time.Since(began).Round(time.Millisecond))
	}
	text := out.finish()
	if jobCtx.Err() == nil { // else nobody waits for it
		digest, logErr := w.storeLog(jobCtx, text)
		if logErr != nil {
			log.Warn("the build log could not be stored", "err", logErr)
		}
		select {
		case <-streamed:
		case <-time.After(flushTimeout):
		}
		err = errors.Join(err, w.report(jobCtx, job, done, list, err, digest))
	}
	stopStream()
	cause := context.Cause(jobCtx)
	cancel(nil)
	<-streamed
	beside.Wait()
	if terr := errors.Join(tidyUp(), w.reclaim(ctx, err)); terr != nil { // last: the deployment need not wait for it
		log.Warn("removing a workspace", "err", terr)
	}
	if err == nil && cause == nil && done.cache.App != "" { // what a failed build has left may be why it failed
		w.states.note(done.cache.BuildCache)
		w.saver.ask(done.cache)
	}
	switch {
	case cause != nil || err != nil && isLost(err), errors.Is(err, errUnrelatedPush):
		metric.Since(w.took, began, buildGivenUp)
		log.Info("build given up", "reason", cmp.Or(cause, err))
	case err != nil:
		metric.Since(w.took, began, buildFailed)
		log.Info("build failed", "reason", err, "took", time.Since(began))
	default:
		metric.Since(w.took, began, buildDone)
		log.Info("build done", "artifact", done.digest, "bytes", done.manifest.Bytes(), "new_bytes", done.newBytes, "took", time.Since(began))
	}
}

// make turns the job's commit or image into an artifact in the caches. Its errors are fit for
// people. tidyUp, never nil, removes what it has left on disk.
func (w *Worker) make(ctx context.Context, job *rpc.Job, out *buildLog, list *draft) (_ *packed, tidyUp func() error, err error) {
	tidyUp = func() error { return nil }
	if err := w.checkJob(job); err != nil {
		return nil, tidyUp, err
	}
	ctx, cancel := context.WithDeadlineCause(ctx, job.Deadline, errors.New("the deployment's deadline passed during the build"))
	defer cancel()
	from := w.mirrors.forBuild(job.App.Name)
	if p, err := w.reuse(ctx, job, from, out); p != nil || err != nil {
		return p, tidyUp, err
	}
	ended, available := w.cacheUsers.claim(job)
	defer ended()
	ws, release, err := w.takeCaches(ctx, job.App.Name, available)
	if err != nil {
		return nil, tidyUp, err
	}
	ws.mirrors = from
	spec := cmp.Or(job.App.Build, &starling.BuildSpec{DiskMB: starling.DefaultDiskMB})
	var imageDir string // for a Dockerfile, or of build.image, which does not count against the build's disk limit
	tidyUp = func() error {
		w.bases.trim()
		w.checkouts.keep(ws)
		err := errors.Join(removeTree(ws.objects()), ws.remove(maxCacheBytes(spec)), ws.docker.close(ctx))
		if imageDir != "" {
			err = errors.Join(err, removeTree(imageDir))
		}
		return errors.Join(err, release())
	}
	if err := ws.disown(job.App.DeletedAt); err != nil {
		return nil, tidyUp, err
	}
	if ws.dir, err = os.MkdirTemp(filepath.Join(w.cfg.DataDir, "work"), "job-"); err != nil {
		return nil, tidyUp, fmt.Errorf("workspace: %w", err)
	}
	if err := ws.make(); err != nil {
		return nil, tidyUp, err
	}

	guard := &diskGuard{dirs: []string{ws.cache, ws.dir}, limitBytes: spec.DiskMB << 20, minFree: w.cfg.MinFreeBytes, makeRoom: w.makeRoom}
	if job.Image != "" {
		guard.dirs, guard.limitBytes = []string{ws.dir}, starling.MaxArtifactBytes
	} else if imageDir, err = os.MkdirTemp(filepath.Join(w.cfg.DataDir, "work"), "image-"); err == nil && job.App.BuildsDockerfile() {
		ws.docker, err = w.openDockerBuild(ctx, job, ws, imageDir, guard, out)
	}
	if err != nil {
		return nil, tidyUp, preferCause(ctx, err)
	}
	ctx, unwatch := guard.beside(ctx)
	defer unwatch()

	var p *packed
	if job.Image != "" {
		p, err = w.importImage(ctx, job, ws, w.newPacker(ctx, job, job.Image, list, out), out)
	} else if ws.image, err = w.buildImage(ctx, job, ws, imageDir, out); err == nil {
		p, err = w.buildCommit(ctx, *job, &ws, guard, w.newPacker(ctx, job, cmp.Or(spec.Dockerfile, spec.Output), list, out), out)
	}
	if err != nil {
		err = preferCause(ctx, err)
	}
	return p, tidyUp, err
}

// buildCommit builds the job's commit once for each architecture, each time from exactly the commit's files.
func (w *Worker) buildCommit(ctx context.Context, job rpc.Job, ws *workspace, guard *diskGuard, packer *packer, out *buildLog) (*packed, error) {
	facts := &artifact.Build{Deployment: job.Deployment, App: &job.App, Ref: cmp.Or(job.Ref, job.SHA), Sandboxed: w.box.sandboxed(), StartedAt: w.clock.now()}
	facts.Tags = buildinputs.Unread
	left := builtCache{BuildCache: rpc.BuildCache{App: job.App.Name, Deployment: job.Deployment, Lease: job.Lease}}
	var commits *starling.CommitLog
	var listing sync.WaitGroup // sets commits
	defer listing.Wait()
	var epoch int64
	var ran time.Duration
	for i, arch := range archsOf(&job.App) {
		if i > 0 {
			job.SHA, job.Ref, job.Told, job.Cache = facts.SHA, "", nil, rpc.BuildCache{} // a branch may have moved
			w.checkouts.keep(*ws)
			ws.kept = nil
			if err := errors.Join(removeTree(ws.objects()), removeTree(ws.dir), ws.make()); err != nil {
				return nil, err
			}
		}
		step := tracing.Step(ctx, "checkout")
		if w.takeCheckout(&job, ws); ws.kept.recorded() {
			guard.entries.Store(int64(ws.kept.record.Len()))
			packer.know(ws.kept.built)
		}
		got, cold, err := w.prepare(ctx, &job, *ws, out)
		step.End(tracing.Failed(err))
		if err != nil {
			return nil, err
		}
		if facts.SHA = got.id; i == 0 {
			listing.Go(func() { commits = w.mirrors.since(ctx, job.App.Source.Git, job.Since, got.id) })
		}
		began := time.Now()
		step = tracing.Step(ctx, "command")
		epoch, err = w.runBuild(ctx, &job, arch, *ws, guard, got, facts, out)
		step.End(tracing.Failed(err))
		if err != nil {
			return nil, err
		}
		if ran += time.Since(began); cold {
			left.cold = time.Since(began)
		}
		step = tracing.Step(ctx, "upload")
		err = packer.addOutput(ctx, *ws, arch)
		step.End(tracing.Failed(err))
		if err != nil {
			return nil, err
		}
	}
	p, err := packer.finish(ctx, epoch, facts)
	if err != nil {
		return nil, err
	}
	listing.Wait()
	switch p.sha, p.commits, p.ran = facts.SHA, commits, ran; {
	case ws.temporary:
	case ws.docker == nil:
		p.cache = left
	default: // layers are not shared, but the leader learns that this worker has them
		if err := w.states.write(&cacheState{BuildCache: left.BuildCache}); err != nil {
			w.log.Warn("cannot record an app's cached layers", "app", job.App.Name, "err", err)
		}
	}
	if ws.kept.recorded() && len(p.manifest.Files) <= 2*ws.kept.record.Len() { // so that maxKeptEntries bounds this memory too
		ws.kept.built = p
	}
	return p, nil
}

// checkout brings the job's commit into the workspace.
func (w *Worker) checkout(ctx context.Context, job *rpc.Job, ws workspace, out *buildLog) (commit, error) {
	c := checkout{mirrors: ws.mirrors, ws: ws, visible: ws.objects(), out: out}
	c.repo, c.id, c.ref = job.App.Source.Git, job.SHA, job.Ref
	c.noLFS, c.noSubmodules = skipsOf(w.envWith(job.App.Build.Env))
	if w.box.sandboxed() {
		c.visible = ws.docker.objectsAt()
	}
	out.printf("fetching %s from %s", cmp.Or(c.id, c.ref), starling.MaskURLs(c.repo))
	if err := c.inTime(ctx, job); err != nil {
		return commit{}, err
	}
	return c.run(ctx)
}

// preferCause returns why ctx ended, if it did, instead of what broke by that.
func preferCause(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	return err
}

// checkJob refuses what no build could be made of. The leader checks all this as well.
func (w *Worker) checkJob(job *rpc.Job) error {
	if job.Image != "" {
		return cmp.Or(job.App.ValidateStored(), job.App.CheckImage(job.Image))
	}
	if job.App.Build == nil {
		return starling.Invalidf("build", "app %s has no build block", job.App.Name)
	}
	if job.SHA == "" && job.Ref != "" {
		if err := checkRef(job.Ref); err != nil {
			return err
		}
	} else if err := starling.CheckSHA(job.SHA); err != nil {
		return err
	}
	if err := job.App.ValidateStored(); err != nil {
		return err
	}
	size := 0
	for k, v := range job.App.Build.Env {
		size += len(k) + len(v) + 2
		if k == "" || strings.ContainsAny(k, "=\x00") || strings.Contains(v, "\x00") {
			return starling.Invalidf("build.env", "%.80q cannot be set", k)
		}
	}
	if size > maxEnvBytes {
		return starling.Invalidf("build.env", "is longer than %d bytes", maxEnvBytes)
	}
	for _, arg := range job.App.Build.Command {
		if strings.Contains(arg, "\x00") {
			return starling.Invalidf("build.command", "contains a NUL byte")
		}
	}
	return checkRepoURL(job.App.Source.Git, w.cfg.AllowFileRepos)
}
