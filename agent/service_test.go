package agent

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling"
	"github.com/starlingdeploy/starling/agent/applog"
	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/agent/proc"
)

func TestServiceThatIsGivenUpStaysDown(t *testing.T) {
	t.Parallel()
	deploy := &starling.DeploySpec{Restart: &starling.Restart{Mode: starling.RestartFail, Attempts: 2, Delay: testapp.Dur(10 * time.Millisecond)}}
	var out applog.Tail
	s, err := startService(serviceConfig{cmd: proc.Command{Argv: []string{"/bin/sh", "-c", "echo run; exit 5"}}, out: &out, log: testapp.NewLog(), kept: true, deploy: deploy, changed: func() {}})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.awaitUp(t.Context()); !errors.Is(err, proc.ErrExited) {
		t.Errorf("await: %v", err)
	}
	now, reason := s.status()
	if now != ended || !strings.Contains(reason, "given up after 2 restarts") || !strings.Contains(reason, "exit status 5") {
		t.Errorf("%d: %s", now, reason)
	}
	if n := strings.Count(out.Lines(), "run"); n != 3 {
		t.Errorf("it ran %d times", n)
	}
	s.stop()
}

func TestStopSignal(t *testing.T) {
	t.Parallel()
	deploy := &starling.DeploySpec{StopSignal: "SIGINT", StopTimeout: testapp.Dur(30 * time.Second)}
	var out applog.Tail
	s, err := startService(serviceConfig{
		cmd: proc.Command{Argv: []string{"/bin/sh", "-c", `trap "" TERM; trap "echo interrupted; exit 0" INT; echo ready; while :; do sleep 0.05; done`}},
		out: &out, log: testapp.NewLog(), kept: true, deploy: deploy, changed: func() {},
	})
	if err != nil {
		t.Fatal(err)
	}
	testapp.Eventually(t, 30*time.Second, "it is ready", func() bool { return strings.Contains(out.Lines(), "ready") })
	s.stop()
	if !strings.Contains(out.Lines(), "interrupted") {
		t.Errorf("output %q", out.Lines())
	}
}

func TestStopTimeoutKillsTheGroup(t *testing.T) {
	t.Parallel()
	deploy := &starling.DeploySpec{StopTimeout: testapp.Dur(100 * time.Millisecond)}
	var out applog.Tail
	s, err := startService(serviceConfig{
		cmd: proc.Command{Argv: []string{"/bin/sh", "-c", `trap "" TERM; sh -c 'trap "" TERM; echo child $$; while :; do sleep 1; done' & wait`}},
		out: &out, log: testapp.NewLog(), kept: true, deploy: deploy, changed: func() {},
	})
	if err != nil {
		t.Fatal(err)
	}
	var child int
	testapp.Eventually(t, 30*time.Second, "the child is named", func() bool { n, _ := fmt.Sscanf(out.Lines(), "child %d", &child); return n == 1 })
	s.stop()
	testapp.Eventually(t, 30*time.Second, "the child is gone", func() bool { return !testapp.Alive(child) })
}

// deafPort returns an address on loopback where connecting hangs: nobody accepts, and the
// queue of those who wait is full.
func deafPort(t *testing.T) string {
	t.Helper()
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Close(fd) })
	if err := errors.Join(unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}), unix.Listen(fd, 0)); err != nil {
		t.Fatal(err)
	}
	name, err := unix.Getsockname(fd)
	if err != nil {
		t.Fatal(err)
	}
	addr := fmt.Sprintf("127.0.0.1:%d", name.(*unix.SockaddrInet4).Port)
	for range 8 { // the kernel's queue is a little longer than it was asked for
		c, err := net.DialTimeout("tcp", addr, 100*time.Millisecond)
		if err != nil {
			return addr
		}
		t.Cleanup(func() { c.Close() })
	}
	t.Fatal("the queue never fills")
	return ""
}

// TestHealthCheckTimeouts holds that no check lasts longer than its time-out, whatever it is.
func TestHealthCheckTimeouts(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0") // takes connections and says nothing
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	for name, spec := range map[string]starling.Health{
		"http": {HTTP: "http://" + silent.Addr().String() + "/"},
		"exec": {Exec: []string{"/bin/sh", "-c", "echo busy; sleep 1000"}},
		"tcp":  {TCP: deafPort(t)},
	} {
		spec.Timeout = testapp.Dur(50 * time.Millisecond)
		c := checker{spec: spec, dir: t.TempDir(), env: proc.Env{"PATH": os.Getenv("PATH")}}
		began := time.Now()
		err := c.once(t.Context())
		if took := time.Since(began); err == nil || took > 20*time.Second {
			t.Errorf("%s: %v after %s", name, err, took)
		}
		if name == "exec" && (!strings.Contains(err.Error(), "not ended in time") || !strings.Contains(err.Error(), "busy")) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A release that crashes again and again takes the fix like any other, and so does a machine
// that is just waiting for a bad release to become healthy.
func TestBrokenReleaseNeverBlocksTheFix(t *testing.T) {
	t.Parallel()
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1")
	r.leader.setGoal(goal(1, r.push(versionFiles("v1", "ok")), running(t)))
	m.await(1, starling.MachineHealthy)
	if err := os.WriteFile(filepath.Join(m.app("current"), "mode"), []byte("crash"), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := m.get("/die"); err == nil {
		t.Fatal("it did not die")
	}
	testapp.Eventually(t, 30*time.Second, "v1 crashes", func() bool { return m.report().Reason != "" })
	r.leader.setGoal(goal(2, r.push(versionFiles("v2", "ok")), running(t)))
	if rep := m.await(2, starling.MachineHealthy); rep.Reason != "" || !m.serves("v2") {
		t.Errorf("the fix runs, and the report is %+v", rep)
	}

	slow := func(g *starling.Goal) {
		running(t)(g)
		g.Deploy.Health.Deadline = testapp.Dur(10 * time.Minute)
	}
	r.leader.setGoal(goal(3, r.push(versionFiles("v3", "sick")), slow))
	m.await(3, starling.MachineActivating)
	r.leader.setGoal(goal(4, r.push(versionFiles("v4", "ok")), running(t)))
	m.await(4, starling.MachineHealthy) // within its 40 s, not the bad one's 10 minutes
	if !m.serves("v4") {
		t.Error("v4 does not answer")
	}
}

// min_healthy_time counts where there is no health check, too.
func TestWithoutACheckAReleaseMustRunForMinHealthyTime(t *testing.T) {
	t.Parallel()
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1")
	begun := time.Now()
	r.leader.setGoal(goal(1, r.push(versionFiles("v1", "ok")), func(g *starling.Goal) {
		running(t)(g)
		g.Deploy.Health = nil
		g.Deploy.Strategy.MinHealthyTime = testapp.Dur(2 * time.Second)
	}))
	m.await(1, starling.MachineHealthy)
	if took := time.Since(begun); took < 2*time.Second {
		t.Errorf("healthy after %s", took)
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
	defer s.stop()
	often := regexp.MustCompile(`([3-9]|\d\d)[a-z]+ time`) // nobody may have looked at the third
	testapp.Eventually(t, 30*time.Second, "it has crashed for the third time", func() bool {
		_, why := s.status()
		return often.MatchString(why) && strings.Count(why, "boom") == 1
	})
}
