package agent

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func withoutOverlap(g *starling.Goal) { g.Deploy.Switch = starling.SwitchStopFirst }

// withLoneWorker adds a process that cannot overlap.
func withLoneWorker(g *starling.Goal) {
	g.Deploy.Processes = map[string]starling.Process{
		"web": {Run: g.Deploy.Run, Health: g.Deploy.Health}, "worker": {Run: []string{"sleep", "600"}, Alone: true},
	}
	g.Deploy.Run, g.Deploy.Health = nil, nil
}

// The revert is held in its trial or its post-hook, after the clients have left the failed release.
func TestInterruptedRevertDoesNotReturnToTheFailedRelease(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		method  func(*starling.Goal)
		inTrial bool
		by      string
	}{
		"proxy, rollback":            {proxied, true, "rollback"},
		"with a worker, rollback":    {withLoneWorker, true, "rollback"},
		"proxy, drain":               {proxied, true, "drain"},
		"proxy, agent restart":       {proxied, false, "restart"},
		"shared port, rollback":      {defaults, true, "rollback"},
		"shared port, agent restart": {defaults, false, "restart"},
		"stop-first, rollback":       {withoutOverlap, false, "rollback"},
		"stop-first trial, rollback": {withoutOverlap, true, "rollback"},
		"stop-first, drain":          {withoutOverlap, false, "drain"},
		"stop-first, agent restart":  {withoutOverlap, false, "restart"},
	} {
		t.Run(name, func(t *testing.T) {
			r, m := sharing(t)
			good := r.push(smallFiles("v2", "ok"))
			urgent := func(g *starling.Goal) {
				g.Previous, g.Priority = good, starling.MaxPriority
			}
			m.deploy(smallFiles("bad", "ok"), starling.MachineHealthy, c.method, func(g *starling.Goal) { g.Previous = good })
			r.leader.setGoal(goal(2, good, running(t), urgent, func(g *starling.Goal) {
				g.Deploy.Hooks.Post = []string{"sh", "-c", "cd " + m.app("data") + "; test -e began || { touch began; sleep 600; }; touch ended"}
				if c.inTrial {
					g.Deploy.Health.HealthyAfter, g.Deploy.Health.Deadline = testapp.Dur(time.Hour), testapp.Dur(2*time.Hour)
				}
			}, c.method))
			m.await(2, starling.MachineActivating)
			m.until("v2 has the clients", func() bool {
				_, err := os.Stat(m.app("data", "began"))
				return (c.inTrial || err == nil) && m.version() == "v2"
			})
			defer m.watch(func() string {
				if m.version() == "bad" {
					return "the failed release"
				}
				return "another"
			}, "another")()

			switch c.by {
			case "rollback":
				m.deploy(smallFiles("v1", "ok"), starling.MachineHealthy, c.method, urgent, func(g *starling.Goal) { g.Deploy.Hooks.Pre = []string{"sleep", "0.3"} })
				if n := strings.Count(testapp.ReadFileOr(m.app(outputName), ""), "starting v2"); !c.inTrial && n != 1 {
					t.Errorf("the restored release was started %d times", n)
				}
			case "drain":
				r.leader.drain("m1")
				m.awaitReport("the stop", func(r starling.MachineReport) bool { return r.Running.IsZero() })
			case "restart":
				m.stop()
				m.start()
				m.await(2, starling.MachineHealthy)
				if _, err := os.Stat(m.app("data", "ended")); err != nil {
					t.Errorf("the post-hook was not repeated: %v", err)
				}
			}
			if n := strings.Count(testapp.ReadFileOr(m.app(outputName), ""), "starting bad"); n != 1 {
				t.Errorf("the failed release was started %d times", n)
			}
		})
	}
}

func TestFailingRollbackWithoutAutoRevertIsUndoneAfterAnAgentRestart(t *testing.T) {
	_, m := sharing(t)
	m.deploy(smallFiles("v2", "ok"), starling.MachineHealthy, withoutOverlap)
	seq := m.submit(smallFiles("v1", "ok"), withoutOverlap, func(g *starling.Goal) {
		g.Priority, g.Deploy.Strategy.AutoRevert = starling.MaxPriority, false
		g.Deploy.Hooks.Post = []string{"sh", "-c", "cd " + m.app("data") + "; test -e began || { touch began; sleep 600; }; false"}
	})
	m.until("the post-hook runs", func() bool { _, err := os.Stat(m.app("data", "began")); return err == nil })
	m.stop()
	m.start()
	m.await(seq, starling.MachineFailed)
	m.until("v2 serves again", func() bool { return m.version() == "v2" })
}
