package agent

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestPreviousReleaseIsStartedAgainAfterItsRestartFailed(t *testing.T) {
	for name, reverted := range map[string]bool{"with a revert": true, "without one": false} {
		t.Run(name, func(t *testing.T) {
			r, m := sharing(t)
			v1 := m.deploy(smallFiles("v1", "ok"), starling.MachineHealthy).Running
			m.deploy(smallFiles("v2", "ok"), starling.MachineFailed, func(g *starling.Goal) {
				g.Deploy.Switch = starling.SwitchStopFirst
				g.Deploy.Hooks.Post = []string{"sh", "-c", fmt.Sprintf("rm '%[1]s'; mkdir '%[1]s'; false", m.app(currentName))} // the link cannot be put back
			})
			if err := os.Remove(m.app(currentName)); err != nil {
				t.Fatal(err)
			}
			if reverted {
				r.leader.setGoal(goal(3, v1, running(t)))
				if m.await(3, starling.MachineHealthy); !m.serves("v1") {
					t.Fatal("the machine is reported as healthy, but nothing answers")
				}
			}
			testenv.Until(t, time.Minute, "v1 answers", func() bool { return m.serves("v1") })
		})
	}
}

func TestMachineIsHealthyAfterItsPreviousReleaseWasRemovedWhileItWasDown(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, r *region) {
		r.startCache()
		m, v1 := r.machine("m1"), r.push(smallFiles("v1", "ok"))
		r.leader.setGoal(goal(1, v1))
		m.await(1, starling.MachineHealthy)
		r.leader.setGoal(goal(2, r.push(smallFiles("v2", "ok")), func(g *starling.Goal) { g.Previous = v1 }))
		m.await(2, starling.MachineHealthy)
		m.stop()
		if err := removeTree(appDir(m.app()).release(v1)); err != nil {
			t.Fatal(err)
		}
		m.start()
		time.Sleep(time.Minute)
		if got := m.report(); got.State != starling.MachineHealthy || len(got.Kept) != 1 {
			t.Errorf("the machine is %s, and keeps %d releases", got.State, len(got.Kept))
		}
	})
}
