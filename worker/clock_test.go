package worker

import (
	"errors"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
)

// skewedJob returns a job for a worker whose clock is ahead by offset.
func skewedJob(t *testing.T, script string, offset time.Duration) *rpc.Job {
	repo := newRepo(t)
	job := jobFor(repo.dir, repo.commit("f", "1"), script)
	job.Now, job.Deadline = time.Now().Add(-offset).Round(0), job.Deadline.Add(-offset).Round(0)
	return job
}

func TestWrongClockFailsNoBuild(t *testing.T) {
	t.Parallel()
	for _, offset := range []time.Duration{10 * time.Minute, 72 * time.Hour, -72 * time.Hour} {
		build(t, SandboxOff, skewedJob(t, "mkdir out; cp f out", offset)).mustComplete(t)
	}
}

func TestWrongClockDoesNotExtendTheDeadline(t *testing.T) {
	t.Parallel()
	job := skewedJob(t, "mkdir out; cp f out", -time.Hour)
	job.Deadline = job.Now
	build(t, SandboxOff, job).mustFail(t, "deadline")
}

func TestWrongClockLetsAnotherWorkerRetry(t *testing.T) {
	t.Parallel()
	if failure := build(t, SandboxOff, skewedJob(t, "exit 1", 2*time.Hour)).mustFail(t, "clock is", "ahead"); failure.Retry == nil {
		t.Error("the failure is final")
	}
}

func TestWrongClockThatPreventsSigningFailsTheSelfTest(t *testing.T) {
	t.Parallel()
	w := newRig(t, SandboxOff).worker
	w.cfg.CanSign = func(time.Time) error { return errors.New("not valid yet") }
	for _, err := range []error{w.testForBuilds(t.Context()), w.diagnose(t.Context(), errors.New("sign"))} {
		if !faultOf(err).BuildsOnly {
			t.Errorf("no fault for builds in %v", err)
		}
	}
	if err := errors.Join(w.quickTest(t.Context()), w.fullTest(t.Context())); err != nil {
		t.Errorf("hooks cannot run: %v", err)
	}
}
