package native

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/agent/health"
	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// testWorker is a service without a port. Its script finds the number of the run in $n.
type testWorker struct {
	*service
	dir              string
	crashes, changes atomic.Int32
}

func startWorker(t *testing.T, script string, c serviceConfig) *testWorker {
	t.Helper()
	w := &testWorker{dir: t.TempDir()}
	c.cmd = proc.Command{Argv: []string{"/bin/sh", "-c", "echo >>runs; n=$(wc -l <runs); " + script}, Dir: w.dir}
	c.out, c.log, c.crashed, c.changed = io.Discard, testapp.NewLog(), func() { w.crashes.Add(1) }, func() { w.changes.Add(1) }
	if c.deploy == nil { // a restart after a crash would come too late for any test
		c.deploy = &starling.DeploySpec{Restart: &starling.Restart{Delay: testapp.Dur(time.Hour)}}
	}
	if c.check != nil {
		c.check.Dir = w.dir
	}
	var err error
	if w.service, err = startService(c); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.Stop)
	return w
}

func (w *testWorker) starts() int { return len(testapp.ReadFileOr(filepath.Join(w.dir, "runs"), "")) }

func commandCheck(script string, healthyAfter, deadline time.Duration) *health.Checker {
	return &health.Checker{Spec: starling.Health{Exec: []string{"/bin/sh", "-c", script}, Interval: testapp.Dur(50 * time.Millisecond),
		Timeout: testapp.Dur(10 * time.Second), HealthyAfter: testapp.Dur(healthyAfter), Deadline: testapp.Dur(deadline)}}
}

func TestWorkerThatFinishesStaysHealthy(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		script string
		check  *health.Checker
		starts int
	}{
		"without a check":                 {"sleep 1.1", nil, 3},
		"during min_healthy_time":         {"sleep 1.1", health.Running(testapp.Dur(2 * time.Second)), 3},
		"some runs are short":             {"test $((n % 4)) != 0 || sleep 1.3", nil, 12},
		"its check fails between runs":    {"sleep 0.3; touch up; sleep 0.8; rm up", commandCheck("test -e up", 2*time.Second, 20*time.Second), 4},
		"its check fails as a run ends":   {"sleep 0.3; touch up; sleep 0.8; rm up; sleep 0.5", commandCheck("test -e up", 2*time.Second, 20*time.Second), 4},
		"its check outlasts several runs": {"sleep 1.1", commandCheck("sleep 2.3", 0, 20*time.Second), 4},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := startWorker(t, c.script, serviceConfig{check: c.check})
			if err := errors.Join(w.AwaitTrial(t.Context()), w.Keep()); err != nil {
				t.Fatalf("trial: %v", err)
			}
			testenv.Until(t, 30*time.Second, "it has run often enough", func() bool { return w.starts() >= c.starts || w.crashes.Load() > 0 })
			if now, why := w.Status(); now != driver.Up || why != "" || w.crashes.Load() != 0 || w.changes.Load() != 1 {
				t.Errorf("condition %d (%s) after %d crashes and %d changes", now, why, w.crashes.Load(), w.changes.Load())
			}
		})
	}
}

func TestWorkerThatDoesNoWorkFailsItsTrial(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		script, want string
		check        *health.Checker
	}{
		"it exits at once":             {"exit 0", "exit status 0", nil},
		"short runs outlast the trial": {"sleep 0.3", "exit status 0", nil},
		"it fails after finishing":     {"test $n = 1 || exit 3; sleep 1.1", "exit status 3", health.Running(testapp.Dur(20 * time.Second))},
		"it goes into the background":  {"sleep 1.1; sleep 100 &", "in the foreground", health.Running(testapp.Dur(20 * time.Second))},
		"its check stops passing":      {"sleep 1.1; touch bad", "not healthy within", commandCheck("! test -e bad", 2*time.Second, 3*time.Second)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := startWorker(t, c.script, serviceConfig{check: c.check})
			if err := w.AwaitTrial(t.Context()); err == nil || !strings.Contains(err.Error(), c.want) || w.starts() > 5 {
				t.Errorf("after %d starts: %v", w.starts(), err)
			}
		})
	}
}

func TestWorkerThatAlwaysExitsAtOnceCrashes(t *testing.T) {
	t.Parallel()
	deploy := &starling.DeploySpec{Restart: &starling.Restart{Mode: starling.RestartFail, Attempts: 2, Delay: testapp.Dur(10 * time.Millisecond)}}
	w := startWorker(t, "exit 0", serviceConfig{kept: true, deploy: deploy})
	if err := w.AwaitUp(t.Context()); !errors.Is(err, proc.ErrExited) || w.starts() != 7 || w.crashes.Load() != 3 {
		t.Errorf("after %d starts and %d crashes: %v", w.starts(), w.crashes.Load(), err)
	}
}

// Its runs are shorter than healthy_after, and than the pause between two checks.
func TestWorkerWithShortRunsIsChecked(t *testing.T) {
	t.Parallel()
	deploy := &starling.DeploySpec{Restart: &starling.Restart{Delay: testapp.Dur(10 * time.Millisecond)}}
	w := startWorker(t, "test $n != 1 || exit 3; test $n != 5 || touch bad; sleep 1.1",
		serviceConfig{kept: true, deploy: deploy, check: commandCheck("! test -e bad", 1500*time.Millisecond, 2500*time.Millisecond)})
	testenv.Until(t, 30*time.Second, "it has recovered from its crash", func() bool { now, _ := w.Status(); return now == driver.Up })
	testenv.Until(t, 30*time.Second, "its check has failed", func() bool {
		now, why := w.Status()
		return now == driver.Down && strings.Contains(why, "health check")
	})
	if n := w.crashes.Load(); n != 1 {
		t.Errorf("%d crashes", n)
	}
}

// The wait for a run's end must not hide the failure of a worker that keeps running.
func TestLongTimeoutDoesNotDelayAWorkersNextCheck(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ script, check string }{
		"one check fails": {"sleep 1000", "echo >>checks; test $(wc -l <checks) != 2"},
		"it has crashed":  {"test $n = 1 || sleep 0.3; touch up; test $n != 1 || { sleep 0.5; rm up; exit 3; }; sleep 1000", "test -e up && echo >>checks"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			check := commandCheck(c.check, time.Second, time.Hour)
			check.Spec.Timeout = testapp.Dur(time.Hour)
			deploy := &starling.DeploySpec{Restart: &starling.Restart{Delay: testapp.Dur(10 * time.Millisecond)}}
			w := startWorker(t, c.script, serviceConfig{kept: true, deploy: deploy, check: check})
			testenv.Until(t, 30*time.Second, "it is healthy", func() bool { now, _ := w.Status(); return now == driver.Up })
		})
	}
}

type servingPorts struct{ portHandler }

func (servingPorts) hasPort() bool { return true }

func TestFailedCheckWaitsOnlyForAWorkerThatWasPassing(t *testing.T) {
	t.Parallel()
	passed := time.Unix(100, 0)
	before, after := new(passed.Add(-time.Second)), new(passed.Add(time.Second))
	for name, c := range map[string]struct {
		began, renewed *time.Time
		ports          portHandler
		excused, waits bool
	}{
		"it has finished since":          {began: after, renewed: after, excused: true},
		"it keeps running":               {began: before, waits: true},
		"it last finished before":        {began: before, renewed: before, waits: true},
		"its start is not recorded yet":  {waits: true},
		"it was restarted after a crash": {began: after},
		"it has a port":                  {began: before, ports: servingPorts{}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := service{ports: c.ports}
				s.began.Store(c.began)
				s.renewed.Store(c.renewed)
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				excused := s.awaitNextRun(ctx, passed)
				if waited := ctx.Err() != nil; excused != c.excused || waited != c.waits {
					t.Errorf("excused: %t, waited: %t", excused, waited)
				}
			})
		})
	}
}
