package native

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/applog"
	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestServiceThatIsGivenUpStaysDown(t *testing.T) {
	t.Parallel()
	deploy := &starling.DeploySpec{Restart: &starling.Restart{Mode: starling.RestartFail, Attempts: 2, Delay: testapp.Dur(10 * time.Millisecond)}}
	var out applog.Tail
	s, err := startService(serviceConfig{cmd: proc.Command{Argv: []string{"/bin/sh", "-c", "echo run; exit 5"}}, out: &out, log: testapp.NewLog(), kept: true, deploy: deploy, changed: func() {}})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.AwaitUp(t.Context()); !errors.Is(err, proc.ErrExited) {
		t.Errorf("await: %v", err)
	}
	now, reason := s.Status()
	if now != driver.Ended || !strings.Contains(reason, "gave up after 2 restarts") || !strings.Contains(reason, "exit status 5") {
		t.Errorf("%d: %s", now, reason)
	}
	if n := strings.Count(out.Excerpt().Text, "run"); n != 3 {
		t.Errorf("it ran %d times", n)
	}
	s.Stop()
}

func TestStopSignal(t *testing.T) {
	t.Parallel()
	deploy := &starling.DeploySpec{StopSignal: "SIGINT", StopTimeout: testapp.Dur(30 * time.Second)}
	var out, log applog.Tail
	s, err := startService(serviceConfig{
		cmd: proc.Command{Argv: []string{"/bin/sh", "-c", `trap "" TERM; trap "echo interrupted; exit 0" INT; echo ready; while :; do sleep 0.05; done`}},
		out: &out, log: slog.New(slog.NewTextHandler(&log, nil)), kept: true, deploy: deploy, changed: func() {},
	})
	if err != nil {
		t.Fatal(err)
	}
	testenv.Until(t, 30*time.Second, "it is ready", func() bool { return strings.Contains(out.Excerpt().Text, "ready") })
	s.Stop()
	if !strings.Contains(out.Excerpt().Text, "interrupted") {
		t.Errorf("output %q", out.Excerpt().Text)
	}
	if strings.Contains(log.Excerpt().Text, "stop_timeout") {
		t.Errorf("a clean stop was logged as a kill: %s", log.Excerpt().Text)
	}
}

func TestStopTimeoutKillsTheGroup(t *testing.T) {
	t.Parallel()
	deploy := &starling.DeploySpec{StopTimeout: testapp.Dur(100 * time.Millisecond)}
	var out, log applog.Tail
	s, err := startService(serviceConfig{
		cmd: proc.Command{Argv: []string{"/bin/sh", "-c", `trap "" TERM; sh -c 'trap "" TERM; echo child $$; while :; do sleep 1; done' & wait`}},
		out: &out, log: slog.New(slog.NewTextHandler(&log, nil)), kept: true, deploy: deploy, changed: func() {},
	})
	if err != nil {
		t.Fatal(err)
	}
	var child int
	testenv.Until(t, 30*time.Second, "the child is named", func() bool { n, _ := fmt.Sscanf(out.Excerpt().Text, "child %d", &child); return n == 1 })
	s.Stop()
	testenv.Until(t, 30*time.Second, "the child is gone", func() bool { return !testapp.Alive(child) })
	if !strings.Contains(log.Excerpt().Text, "stop_timeout=100ms") {
		t.Errorf("the kill was not logged: %q", log.Excerpt().Text)
	}
}

// What a release printed before an earlier crash is not told of the last one.
func TestACrashIsToldWithItsOwnOutput(t *testing.T) {
	t.Parallel()
	s, err := startService(serviceConfig{cmd: proc.Command{Argv: []string{"/bin/sh", "-c", "echo boom; exit 1"}, Dir: t.TempDir()}, out: io.Discard, log: testapp.NewLog(),
		changed: func() {}, kept: true, deploy: &starling.DeploySpec{Restart: &starling.Restart{Delay: testapp.Dur(time.Millisecond)}}})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Stop()
	often := regexp.MustCompile(`([3-9]|\d\d)[a-z]+ time`) // nobody may have looked at the third
	testenv.Until(t, 30*time.Second, "it has crashed for the third time", func() bool {
		_, why := s.Status()
		return often.MatchString(why) && strings.Count(why, "boom") == 1
	})
}

// A bug in what oversees a child ends that child, not the agent.
func TestFaultBesideAChild(t *testing.T) {
	t.Parallel()
	var first sync.Once
	s, err := startService(serviceConfig{cmd: proc.Command{Argv: []string{"/bin/sh", "-c", "exit 1"}, Dir: t.TempDir()}, out: io.Discard, log: testapp.NewLog(),
		changed: func() { first.Do(func() { panic("trapped") }) }, kept: true, deploy: &starling.DeploySpec{}})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Stop()
	testenv.Until(t, 30*time.Second, "it is given up with the reason", func() bool {
		now, why := s.Status()
		return now == driver.Ended && strings.Contains(why, "trapped, at native/service_test.go:")
	})
}

func TestKeptServiceOutlivesItsCrashes(t *testing.T) {
	testenv.Integration(t)
	t.Parallel()
	statuses := make(chan bool, 100)
	var s *service
	ready := make(chan struct{})
	s, err := startService(serviceConfig{cmd: proc.Command{Argv: []string{"/bin/sh", "-c", "echo once more; exit 5"}}, out: &applog.Tail{}, log: testapp.NewLog(), kept: true,
		deploy: &starling.DeploySpec{}, changed: func() { <-ready; now, _ := s.Status(); statuses <- now == driver.Up }})
	if err != nil {
		t.Fatal(err)
	}
	close(ready)
	for range 2 { // the second comes after the first pause
		if well := <-statuses; well {
			t.Error("a crashed service is up")
		}
	}
	if _, reason := s.Status(); !strings.Contains(reason, "exit status 5") || !strings.Contains(reason, "once more") || !strings.Contains(reason, "after 2s") {
		t.Errorf("reason %q", reason)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if err := s.AwaitUp(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("await: %v", err)
	}
	s.Stop()
	s.Stop()
	good, err := startService(serviceConfig{cmd: proc.Command{Argv: []string{"/bin/sleep", "1000"}}, out: &applog.Tail{}, log: testapp.NewLog(), kept: true, changed: func() {}, deploy: &starling.DeploySpec{}})
	if err != nil {
		t.Fatal(err)
	}
	if err := good.AwaitUp(t.Context()); err != nil {
		t.Errorf("await: %v", err)
	}
	good.Stop()
}

func TestTrialEndsWithTheProcess(t *testing.T) {
	t.Parallel()
	s, err := startService(serviceConfig{cmd: proc.Command{Argv: []string{"/bin/sh", "-c", "exit 0"}}, out: &applog.Tail{}, log: testapp.NewLog(), changed: func() {}, deploy: &starling.DeploySpec{}})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.AwaitTrial(t.Context()); !errors.Is(err, proc.ErrExited) {
		t.Errorf("trial: %v", err)
	}
	s.Stop()
	if _, err := startService(serviceConfig{cmd: proc.Command{Argv: []string{"/no/such/program"}}, out: &applog.Tail{}, log: testapp.NewLog(), changed: func() {}, deploy: &starling.DeploySpec{}}); !errors.Is(err, syscall.ENOENT) {
		t.Errorf("start: %v", err)
	}
}

func startService(c serviceConfig) (*service, error) {
	s := newService(c)
	return s, s.start()
}

func TestDrainOfPart(t *testing.T) {
	d := &starling.DeploySpec{Drain: 3, Processes: map[string]starling.Process{"web": {Count: 2, Drain: 5}, "jobs": {}}}
	if web, jobs := specOfPart(d, "web.2").Drain, specOfPart(d, "jobs").Drain; web != 5 || jobs != 3 {
		t.Errorf("web.2 drains for %s, jobs for %s", web, jobs)
	}
}
