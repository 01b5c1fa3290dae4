package worker

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestRetryIsAskedOnlyForTheWorkersFailures(t *testing.T) {
	repo := newRepo(t)
	sha := repo.commit("f", "x")
	if got := build(t, SandboxOff, jobFor(repo.dir, sha, "echo Read-only file system; false")).mustFail(t).Retry; got != nil {
		t.Errorf("a bad commit: %+v", got)
	}
	r := newRig(t, SandboxOff, jobFor(repo.dir, sha, "mkdir out; echo x >out/x"))
	r.blobs.down = errors.New("no route")
	stop := r.start(t)
	r.wait(t)
	stop()
	if got := r.mustFail(t).Retry; got == nil || got.Fault != "" {
		t.Errorf("unreachable caches: %+v", got)
	}
}

func TestRetryAfterADiskFaultThatOnlyTheCommandSees(t *testing.T) {
	repo := newRepo(t)
	r := newRig(t, SandboxOff)
	work := filepath.Join(r.cfg.DataDir, "work")
	job := jobFor(repo.dir, repo.commit("f", "x"), `mv "$WORK" "$WORK.moved"; false`)
	job.App.Build.Env = map[string]string{"WORK": work}
	r.worker.build(t.Context(), job)
	if got := r.mustFail(t).Retry; got == nil || got.Fault != starling.FaultDiskError {
		t.Fatalf("got %+v", got)
	}
	r.leader.jobs = append(r.leader.jobs, job)
	if _, err := r.worker.askForJob(t.Context(), 0); err == nil {
		t.Fatal("the broken worker took a job")
	}
	if err := os.Mkdir(work, 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := r.worker.askForJob(t.Context(), 0); err != nil {
		t.Errorf("after the repair: %v", err)
	}
}

func TestRetryOfAHookOnlyBeforeItsCommand(t *testing.T) {
	for _, broken := range []bool{false, true} {
		r, l := hookRig(t, SandboxOff, &starling.OnceHooks{Pre: []string{"/bin/sh", "-c", `mv "$WORK" "$WORK.moved"; false`}}, "data", "x")
		r.worker.cfg.Env = map[string]string{"WORK": filepath.Join(r.cfg.DataDir, "work")}
		if broken {
			r.worker.box.prlimit = "/bin/false"
		}
		r.worker.runHook(t.Context(), l.jobs[0])
		if end := l.end(t); !end.Failed || (end.Retry != nil) != broken {
			t.Errorf("broken before the command: %v, retry: %+v, reason: %s", broken, end.Retry, end.Reason)
		}
	}
}

func TestFencedHookDoesNotStart(t *testing.T) {
	ran := filepath.Join(t.TempDir(), "ran")
	r, l := hookRig(t, SandboxOff, &starling.OnceHooks{Pre: []string{"touch", ran}}, "data", "x")
	l.fenced = true
	if err := r.worker.doHook(t.Context(), l.jobs[0], newBuildLog(), func() {}); !isLost(err) {
		t.Errorf("got %v", err)
	}
	if _, err := os.Stat(ran); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the command has run: %v", err)
	}
}
