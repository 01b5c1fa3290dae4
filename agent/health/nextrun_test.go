package health

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// failingAddress fails a check at once, without a socket.
const failingAddress = "$UNSET"

// passingWorker returns the checker of a worker that has passed one check, and fails the next.
func passingWorker(t *testing.T, awaitNextRun func(context.Context, time.Time) bool) *Checker {
	t.Helper()
	c := &Checker{AwaitNextRun: awaitNextRun, Spec: starling.Health{
		Interval: starling.Duration(time.Second), Timeout: starling.Duration(20 * time.Second), Deadline: starling.Duration(time.Minute),
	}}
	if err := c.Once(t.Context()); err != nil {
		t.Fatal(err)
	}
	c.Spec.TCP = failingAddress
	return c
}

func keepsRunning(ctx context.Context, _ time.Time) bool {
	<-ctx.Done()
	return false
}

func hasFinished(context.Context, time.Time) bool { return true }

// wantFailure runs a check, which must fail after the given time.
func wantFailure(t *testing.T, c *Checker, after time.Duration) {
	t.Helper()
	began := time.Now()
	if err := c.Once(t.Context()); err == nil || time.Since(began) != after {
		t.Fatalf("after %s: %v; want a failure after %s", time.Since(began), err, after)
	}
}

func TestWaitForAWorkersExitCountsTowardsRestartAfter(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := passingWorker(t, keepsRunning)
		wantFailure(t, c, 3*time.Second)
		if failing := c.FailingFor(); failing != 3*time.Second {
			t.Errorf("it has failed for %s", failing)
		}
	})
}

func TestOnlyAWorkersFirstFailureWaitsForItsExit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := passingWorker(t, keepsRunning)
		wantFailure(t, c, 3*time.Second)
		wantFailure(t, c, 0)
	})
}

func TestFailureIsImmediateWithoutAPassingWorker(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		wantFailure(t, passingWorker(t, nil), 0)
		wantFailure(t, &Checker{AwaitNextRun: hasFinished, Spec: passingWorker(t, nil).Spec}, 0)
	})
}

func TestWorkersNextRunHasTheDeadlineToPass(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		wantFailure(t, passingWorker(t, hasFinished), time.Minute+time.Second)

		var c *Checker
		c = passingWorker(t, func(ctx context.Context, passed time.Time) bool {
			if time.Since(passed) >= 50*time.Second {
				c.Spec.TCP = ""
			}
			return retry.Sleep(ctx, 2*time.Second) == nil
		})
		if err := c.Once(t.Context()); err != nil || c.FailingFor() != 0 {
			t.Errorf("a run that passes in time: %v, failing for %s", err, c.FailingFor())
		}
	})
}

func TestCancelledCheckStopsWaitingForTheNextRun(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		began := time.Now()
		if err := passingWorker(t, hasFinished).Once(ctx); err == nil || time.Since(began) != 10*time.Second {
			t.Errorf("after %s: %v", time.Since(began), err)
		}
	})
}
