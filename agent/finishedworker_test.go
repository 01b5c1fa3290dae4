package agent

import (
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// finishing is the script of a worker that notes each start, and soon exits with 0.
const finishing = `echo >>$STARLING_DATA_DIR/runs; sleep 1.1`

// neverRestarts leaves a process down after a crash, for longer than any test.
func neverRestarts(g *starling.Goal) {
	g.Deploy.Restart = &starling.Restart{Delay: testapp.Dur(time.Hour)}
}

// awaitRuns waits until the worker has started n more times.
func (m *machine) awaitRuns(n int) {
	m.r.t.Helper()
	runs := func() int { return len(testapp.ReadFileOr(m.app("data", "runs"), "")) }
	want := runs() + n
	testenv.Until(m.r.t, 20*time.Second, "the worker is started again", func() bool { return runs() >= want })
}

func (m *machine) wantNoCrash() {
	m.r.t.Helper()
	l := m.r.leader
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range l.history {
		if r.Ailing || r.Stability.Crashed > 0 || r.State == starling.MachineFailed {
			m.r.t.Fatalf("report: %+v", r)
		}
	}
}

func TestWorkerThatFinishesIsNoCrash(t *testing.T) {
	run := []string{"/bin/sh", "-c", finishing}
	for name, app := range map[string]func(*machine) func(*starling.Goal){
		"the only process": func(*machine) func(*starling.Goal) { return func(g *starling.Goal) { g.Deploy.Run = run } },
		"beside a server": func(m *machine) func(*starling.Goal) {
			return shop(m, func(_, worker *starling.Process) { worker.Run = run })
		},
	} {
		t.Run(name, func(t *testing.T) {
			r, m := sharing(t)
			r.leader.setGoal(goal(1, r.push(versionFiles("v1", "ok")), app(m), withAuto, neverRestarts, func(g *starling.Goal) {
				g.Deploy.Strategy.MinHealthyTime = testapp.Dur(2 * time.Second)
			}))
			m.await(1, starling.MachineHealthy)
			r.leader.setGoal(goal(2, r.push(versionFiles("v2", "ok")), app(m), withAuto, neverRestarts, func(g *starling.Goal) {
				g.Deploy.Hooks.Post = []string{"/bin/sleep", "1.5"} // longer than a run
			}))
			m.await(2, starling.MachineHealthy)
			m.awaitRuns(1)
			m.wantNoCrash()
			m.stop()
			m.awaitRuns(2) // by its keeper
			r.leader.forget()
			m.start()
			m.await(2, starling.MachineHealthy)
			m.awaitRuns(1)
			m.wantNoCrash()
		})
	}
}

func TestContainerThatFinishesIsNoCrash(t *testing.T) {
	testenv.Heavy(t)
	m := containerMachine(t)
	// A slow machine needs longer than one second to run a check in a container, so each run waits for one.
	run := `: >$STARLING_DATA_DIR/checked; until [ -s $STARLING_DATA_DIR/checked ]; do sleep 0.2; done; ` + finishing
	m.deploy(helperImage(t, "v1", "ok", nil), starling.MachineHealthy, script(run), withAuto, neverRestarts, func(g *starling.Goal) {
		g.Deploy.Health = &starling.Health{Exec: []string{"/bin/sh", "-c", "echo >$STARLING_DATA_DIR/checked"}, Interval: testapp.Dur(100 * time.Millisecond),
			Timeout: testapp.Dur(20 * time.Second), HealthyAfter: testapp.Dur(3 * time.Second), Deadline: testapp.Dur(3 * time.Minute)}
	})
	m.awaitRuns(2)
	m.wantNoCrash()
}

func TestServerThatExitsWithZeroCrashes(t *testing.T) {
	for name, port := range map[string]bool{"it has a port": true, "it listens on $PORT": false} {
		t.Run(name, func(t *testing.T) {
			r, m := sharing(t)
			r.leader.setGoal(goal(1, r.push(versionFiles("v1", "ok")), neverRestarts, func(g *starling.Goal) {
				g.Deploy.Run = []string{"/bin/sh", "-c", "timeout 3 " + testapp.Helper(t) + " helper-serve; exit 0"}
				if port {
					g.Deploy.Run[2], g.Deploy.Port = "sleep 3", m.port
				}
			}))
			m.awaitReport("a crash", func(r starling.MachineReport) bool { return r.Ailing && strings.Contains(r.Reason, "exit status 0") })
		})
	}
}
