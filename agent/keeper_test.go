package agent

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// kept has releases held by keepers, which are ended at last.
func kept(t testing.TB) func(*Config) {
	return func(c *Config) {
		c.Keeper = []string{testapp.Helper(t), "helper-keeper"}
		dir := c.DataDir
		t.Cleanup(func() {
			if err := EndApps(dir, testapp.NewLog()); err != nil {
				t.Error(err)
			}
		})
	}
}

func (m *machine) pid() int {
	m.r.t.Helper()
	s, err := m.get("/pid")
	if err != nil {
		m.r.t.Fatal(err)
	}
	pid, err := strconv.Atoi(s)
	if err != nil {
		m.r.t.Fatal(err)
	}
	return pid
}

func TestAppsOutliveTheirAgent(t *testing.T) {
	t.Parallel()
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1", kept(t))
	v1, v2 := r.push(versionFiles("v1", "ok")), r.push(versionFiles("v2", "ok"))
	r.leader.setGoal(goal(1, v1, running(t)))
	m.await(1, starling.MachineHealthy)
	pid := m.pid()
	for range 3 {
		m.stop()
		if m.pid() != pid {
			t.Fatal("another process answers without the agent")
		}
		r.leader.forget()
		m.start()
		m.await(1, starling.MachineHealthy)
		if now := m.pid(); now != pid {
			t.Fatalf("process %d answers after the agent's start, not %d", now, pid)
		}
	}

	// So does one that runs for a later goal than that for which it was started.
	r.leader.setGoal(goal(2, v1, running(t)))
	m.await(2, starling.MachineHealthy)
	m.stop()
	r.leader.forget()
	m.start()
	m.await(2, starling.MachineHealthy)
	if now := m.pid(); now != pid {
		t.Fatalf("process %d answers after the agent's start, not %d", now, pid)
	}

	// One that crashes while there is no agent is started again.
	m.stop()
	_, _ = m.get("/die")
	testenv.Until(t, 30*time.Second, "it is started again without the agent", func() bool { s, err := m.get("/pid"); return err == nil && s != strconv.Itoa(pid) })
	m.start()
	pid = m.pid()
	r.leader.setGoal(goal(3, v2, running(t)))
	m.await(3, starling.MachineHealthy)
	if !m.serves("v2") {
		t.Error("v2 does not answer")
	}
	if err := syscall.Kill(pid, 0); err == nil {
		t.Error("v1 still runs")
	}

	// A keeper that dies takes the release with it, and both are replaced.
	pid = m.pid()
	if err := syscall.Kill(proc.ParentOf(pid), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	testenv.Until(t, 30*time.Second, "another process answers", func() bool { s, err := m.get("/pid"); return err == nil && s != strconv.Itoa(pid) })
	m.await(3, starling.MachineHealthy)

	log, err := os.ReadFile(m.app(outputName))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"starting v1 as hello generation 1.1", "dying as asked", "starting v2 as hello generation 1.3"} {
		if !strings.Contains(string(log), want) {
			t.Errorf("the log lacks %q:\n%s", want, log)
		}
	}
	r.leader.setGoal(goal(4, starling.Digest{}))
	m.await(4, starling.MachineHealthy)
	if left, err := filepath.Glob(m.app(proc.KeeperPrefix + "*")); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}
