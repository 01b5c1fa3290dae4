package agent

import (
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// A check that names a variable which the machine lacks fails the release before the one
// that runs is touched, and before its hooks.
func TestAMissingVariableTouchesNothing(t *testing.T) {
	t.Parallel()
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1")
	r.leader.setGoal(goal(1, r.push(versionFiles("v1", "ok")), running(t)))
	m.await(1, starling.MachineHealthy)
	before, err := m.get("/pid")
	if err != nil {
		t.Fatal(err)
	}
	r.leader.setGoal(goal(2, r.push(versionFiles("v2", "ok")), func(g *starling.Goal) {
		running(t)(g)
		g.Deploy.Health.HTTP = "http://127.0.0.1:$PROT/"
		g.Deploy.Hooks.Pre = []string{"/bin/sh", "-c", "echo touched >" + m.app("touched")}
	}))
	rep := m.await(2, starling.MachineFailed)
	if !strings.Contains(rep.Reason, "PROT is not set on this machine; did you mean PORT?") {
		t.Errorf("reason %q", rep.Reason)
	}
	if now, err := m.get("/pid"); err != nil || now != before {
		t.Errorf("process %q runs in place of %q: %v", now, before, err)
	}
	if s := testapp.ReadFileOr(m.app("touched"), ""); s != "" {
		t.Error("the hook ran")
	}
}
