package agent

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Each case would keep the machine busy with the bad release for an hour.
func TestRollbackInterruptsTheBadRelease(t *testing.T) {
	for _, step := range []string{"fetch", "hook", "health check", "drain", "superseded drain"} {
		t.Run(step, func(t *testing.T) {
			r, m := sharing(t)
			good, bad := r.push(versionFiles("v1", "ok")), r.push(versionFiles("v2", "ok"))
			first, next := goal(1, good, running(t)), goal(2, bad, running(t))
			first.Deploy.Drain = testapp.Dur(time.Hour)
			r.leader.setGoal(first)
			m.await(1, starling.MachineHealthy)
			state := starling.MachineActivating
			switch step {
			case "fetch":
				next.Artifact, state = starling.DigestOf([]byte("in no cache")), starling.MachineFetching
			case "hook":
				next.Deploy.Hooks.Pre, next.Deploy.Hooks.Timeout = []string{"sleep", "3600"}, testapp.Dur(time.Hour)
			case "health check":
				next.Deploy.Health.HealthyAfter, next.Deploy.Health.Deadline = testapp.Dur(time.Hour), testapp.Dur(2*time.Hour)
			case "drain", "superseded drain":
				conn, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", m.port))
				if err != nil {
					t.Fatal(err)
				}
				defer func() { _ = conn.Close() }()
			}
			r.leader.setGoal(next)
			m.await(2, state)
			if strings.HasSuffix(step, "drain") {
				testenv.Until(t, time.Minute, "v2 takes the connections", func() bool {
					return m.serves("v2")
				})
			}
			if step == "superseded drain" {
				r.leader.setGoal(goal(3, good, running(t), func(g *starling.Goal) { g.Stage, g.Cutoff = starling.StageFetch, 0 }))
				m.await(3, starling.MachineStaged)
			}
			r.leader.setGoal(goal(4, good, running(t), func(g *starling.Goal) { g.Priority = starling.MaxPriority }))
			m.await(4, starling.MachineHealthy)
			if !m.serves("v1") {
				t.Error("v1 does not answer")
			}
		})
	}
}

func TestRevertMovesClientsAfterTheFirstCheck(t *testing.T) {
	for name, method := range map[string]func(*starling.Goal){"proxy": proxied, "shared port": func(*starling.Goal) {}} {
		t.Run(name, func(t *testing.T) {
			r, m := sharing(t)
			good, bad := r.push(versionFiles("v1", "ok")), r.push(versionFiles("v2", "ok"))
			follows := func(g *starling.Goal) { g.Previous = good }
			revert := func(g *starling.Goal) { g.Priority = starling.MaxPriority }
			r.leader.setGoal(goal(1, bad, running(t), method, follows))
			m.await(1, starling.MachineHealthy)
			r.leader.setGoal(goal(2, good, running(t), method, follows, revert, func(g *starling.Goal) {
				g.Deploy.Health.HealthyAfter, g.Deploy.Health.Deadline = testapp.Dur(time.Hour), testapp.Dur(2*time.Hour)
			}))
			testenv.Until(t, time.Minute, "v1 answers during its trial", func() bool { return m.serves("v1") })
			m.await(2, starling.MachineActivating)
			r.leader.setGoal(goal(3, good, running(t), method, follows, revert))
			m.await(3, starling.MachineHealthy)
			if !m.serves("v1") {
				t.Error("v1 does not answer")
			}
		})
	}
}

func TestWhichGoalsRevert(t *testing.T) {
	good, bad := starling.DigestOf([]byte("v1")), starling.DigestOf([]byte("v2"))
	failed := &starling.Goal{Artifact: bad, Previous: good}
	failed.Deploy.Strategy.Traffic = &starling.TrafficAnalysis{}
	for name, c := range map[string]struct {
		change func(*starling.Goal)
		want   bool
	}{
		"rollback":          {func(*starling.Goal) {}, true},
		"revert":            {func(g *starling.Goal) { g.Previous, g.Deploy = good, failed.Deploy }, true},
		"urgent deployment": {func(g *starling.Goal) { g.Deploy = failed.Deploy }, false},
		"highest priority":  {func(g *starling.Goal) { g.Kind = starling.KindDeploy }, false},
		"stated rollback":   {func(g *starling.Goal) { g.Kind, g.Deploy = starling.KindRollback, failed.Deploy }, true},
		"deployment":        {func(g *starling.Goal) { g.Priority = 0 }, false},
		"older release":     {func(g *starling.Goal) { g.Artifact = starling.DigestOf(nil) }, false},
		"restart":           {func(g *starling.Goal) { g.Anew = g.Deployment }, false},
	} {
		g := &starling.Goal{Deployment: "d3", Artifact: good, Previous: bad, Priority: starling.MaxPriority}
		if c.change(g); reverts(g, failed) != c.want {
			t.Errorf("%s: want %t", name, c.want)
		}
	}
}

func TestRevertFinishesWhileTheNextDeploymentWaits(t *testing.T) {
	revertFinishes(t, func(g *starling.Goal) { g.Stage, g.Cutoff = starling.StageFetch, 0 })
}

func TestRevertFinishesBeforeASlowDeploymentSwitches(t *testing.T) {
	revertFinishes(t, func(g *starling.Goal) {
		g.Deploy.Hooks.Pre, g.Deploy.Hooks.Timeout = []string{"sleep", "3600"}, testapp.Dur(time.Hour)
	})
}

func revertFinishes(t *testing.T, next func(*starling.Goal)) {
	t.Helper()
	r, m := sharing(t)
	good := r.push(versionFiles("v1", "ok"))
	waiting := goal(3, r.push(versionFiles("v3", "ok")), running(t), next)
	waiting.Previous = good
	r.leader.setGoal(goal(1, r.push(versionFiles("v2", "ok")), running(t)))
	m.await(1, starling.MachineHealthy)
	started := filepath.Join(t.TempDir(), "started")
	r.leader.setGoal(goal(2, good, running(t), func(g *starling.Goal) {
		g.Priority, g.Previous = starling.MaxPriority, good
		g.Deploy.Hooks.Pre = []string{"sh", "-c", "touch " + started + "; sleep 1"}
	}))
	testenv.Until(t, time.Minute, "the revert starts", func() bool {
		_, err := os.Stat(started)
		return err == nil
	})
	r.leader.setGoal(waiting)
	testenv.Until(t, time.Minute, "v1 answers", func() bool { return m.serves("v1") })
}

func TestReplacedRevertIsNotAppliedInAHeldRegion(t *testing.T) {
	r, m := sharing(t)
	first, missed := r.push(versionFiles("v1", "ok")), r.push(versionFiles("v2", "ok"))
	r.leader.setGoal(goal(1, first, running(t)))
	m.await(1, starling.MachineHealthy)
	started := filepath.Join(t.TempDir(), "started")
	r.leader.setGoal(goal(2, missed, running(t), func(g *starling.Goal) {
		g.Priority, g.Previous, g.Held = starling.MaxPriority, missed, []string{"here"}
		g.Deploy.Hooks.Pre = []string{"touch", started}
	}))
	m.await(2, starling.MachineStaged)
	r.leader.setGoal(goal(3, r.push(versionFiles("v3", "ok")), running(t), func(g *starling.Goal) {
		g.Stage, g.Cutoff, g.Previous = starling.StageFetch, 0, missed
	}))
	m.await(3, starling.MachineStaged)
	time.Sleep(500 * time.Millisecond) // for a wrongly started hook
	if _, err := os.Stat(started); err == nil || !m.serves("v1") {
		t.Error("the machine has switched without its region's hook")
	}
}

func TestRevertReplacedDuringADrainIsApplied(t *testing.T) {
	r, m := sharing(t)
	good := r.push(versionFiles("v1", "ok"))
	serves := func(version string) {
		testenv.Until(t, time.Minute, version+" answers", func() bool {
			return m.serves(version)
		})
	}
	r.leader.setGoal(goal(1, good, running(t), func(g *starling.Goal) { g.Deploy.Drain = testapp.Dur(time.Hour) }))
	m.await(1, starling.MachineHealthy)
	conn, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", m.port))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	r.leader.setGoal(goal(2, r.push(versionFiles("v2", "ok")), running(t)))
	serves("v2")
	time.Sleep(time.Second) // for v2's health check to pass; the result must be the same if it has not
	r.leader.setGoal(goal(3, good, running(t), func(g *starling.Goal) { g.Priority, g.Previous = starling.MaxPriority, good }))
	testenv.Until(t, time.Minute, "the agent has the revert", func() bool { return m.report().Generation.Sequence == 3 })
	r.leader.setGoal(goal(4, r.push(versionFiles("v3", "ok")), running(t), func(g *starling.Goal) {
		g.Stage, g.Cutoff, g.Previous = starling.StageFetch, 0, good
	}))
	m.await(4, starling.MachineStaged)
	if err := conn.Close(); err != nil {
		t.Fatal(err)
	}
	serves("v1")
}
