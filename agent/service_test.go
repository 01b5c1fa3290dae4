package agent

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// A check that passes once and fails afterwards is seen, a single failure is none.
func TestACheckThatBeginsToFail(t *testing.T) {
	t.Parallel()
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1")
	r.leader.setGoal(goal(1, r.push(versionFiles("v1", "ok")), running(t)))
	m.await(1, "healthy")
	if _, err := m.get("/sicken"); err != nil {
		t.Fatal(err)
	}
	rep := m.await(1, "activating")
	if !rep.Ailing || !strings.Contains(rep.Reason, "it was healthy, but now fails: health check") || !strings.Contains(rep.Reason, "not well") {
		t.Errorf("%+v", rep)
	}
	// It is told as well while the next release waits for its turn.
	r.leader.setGoal(goal(2, r.push(versionFiles("v2", "ok")), running(t), func(g *starling.Goal) { g.Stage = starling.StageFetch }))
	if rep = m.await(2, "staged"); !rep.Ailing || !strings.Contains(rep.Reason, "the release still running: it was healthy, but now fails") {
		t.Errorf("%+v", rep)
	}
	r.leader.setGoal(goal(3, r.push(versionFiles("v1", "ok")), running(t)))
	m.await(3, "healthy")
	if _, err := m.get("/sicken"); err != nil {
		t.Fatal(err)
	}
	m.await(3, "activating")
	if _, err := m.get("/recover"); err != nil {
		t.Fatal(err)
	}
	if rep = m.await(3, "healthy"); rep.Ailing || rep.Reason != "" {
		t.Errorf("%+v", rep)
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
	testenv.Until(t, 30*time.Second, "v1 crashes", func() bool { return m.report().Reason != "" })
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
	m.await(4, starling.MachineHealthy) // within its timeout, not the bad one's 10 minutes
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

// Two apps have one PORT, since the second one's file sets it. That one never listens, and is not healthy by the
// first one's answer.
func TestAnAppIsNotHealthyByItsNeighbour(t *testing.T) {
	t.Parallel()
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1")
	r.leader.setGoal(goal(1, r.push(versionFiles("v1", "ok")), running(t)))
	m.await(1, starling.MachineHealthy)
	mute := goal(1, r.push(map[string][]byte{"version": []byte("mute")}), running(t), func(g *starling.Goal) {
		g.App = "mute"
		g.Deploy.Run = []string{"/bin/sleep", "100000"}
		g.Deploy.Env = map[string]string{"PORT": strconv.Itoa(m.port)}
		g.Deploy.Health.Deadline = testapp.Dur(time.Second)
	})
	r.leader.setGoal(mute)
	var rep starling.MachineReport
	testenv.Until(t, 40*time.Second, "mute has failed", func() bool {
		rep = r.leader.report("m1", "mute")
		return rep.State == starling.MachineFailed
	})
	if !strings.Contains(rep.Reason, fmt.Sprintf("127.0.0.1:%d is answered by ", m.port)) || !strings.Contains(rep.Reason, "of app hello), not by this release") {
		t.Errorf("reason %q", rep.Reason)
	}
	if !m.serves("v1") {
		t.Error("the first one does not answer any more")
	}
}
