package agent

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestStopReachesACordonedMachine(t *testing.T) {
	t.Parallel()
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1")
	v1 := r.push(versionFiles("v1", "ok"))
	r.leader.setGoal(goal(1, v1, running(t)))
	m.await(1, starling.MachineHealthy)
	r.leader.mu.Lock()
	r.leader.cordoned = []string{"m1"}
	r.leader.mu.Unlock()
	stop := goal(2, v1, running(t))
	stop.Deploy.Targets = starling.StoppedTargets
	r.leader.setGoal(stop)
	testenv.Until(t, 30*time.Second, "the app has stopped", func() bool { return !m.serves("v1") })
}
