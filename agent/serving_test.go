package agent

import (
	"maps"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// served lists what a machine has told of what can be reached, without repetitions.
func (l *testLeader) served(node string) (out []*starling.Serving) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range l.history {
		if r.Node == node && (len(out) == 0 || !out[len(out)-1].Equal(r.Serves)) {
			out = append(out, r.Serves)
		}
	}
	return out
}

// A machine tells where an app can be reached: as long as it can, whatever becomes of the agent, and no longer.
func TestAMachineTellsWhatItServes(t *testing.T) {
	r, m := sharing(t)
	v1, v2 := r.push(versionFiles("v1", "ok")), r.push(versionFiles("v2", "ok"))
	admin := testenv.FreePort(t)
	ports := func(g *starling.Goal) { g.Deploy.Ports = map[string]int{"admin": admin} }
	r.leader.setGoal(goal(1, v1, running(t)))
	m.await(1, starling.MachineHealthy)
	m.stop()
	m.start()
	testenv.Until(t, 30*time.Second, "the agent speaks again", func() bool { return len(r.leader.states("m1", "hello", 1)) > 0 })
	r.leader.setGoal(goal(2, v2, running(t), ports))
	m.await(2, starling.MachineHealthy)
	told := r.leader.served("m1")
	if len(told) < 3 || told[0] != nil {
		t.Fatalf("%+v", told)
	}
	for _, s := range told[1:] {
		if s == nil {
			t.Errorf("it was out of reach meanwhile: %+v", told)
		}
	}
	first, last := told[1], told[len(told)-1]
	if first.Deployment != "d1" || !maps.Equal(first.Ports, map[string]int{"": m.port}) {
		t.Errorf("the first release: %+v", first)
	}
	if last.Deployment != "d2" || last.Ailing || !maps.Equal(last.Ports, map[string]int{"": m.port, "admin": admin}) {
		t.Errorf("the second release: %+v", last)
	}

	gone := goal(3, v2, running(t), ports)
	gone.Deploy.Targets = "role == db"
	r.leader.setGoal(gone)
	m.awaitReport("no endpoint", func(r starling.MachineReport) bool { return r.Generation.Sequence == 3 && r.Serves == nil })
	if !m.serves("v2") {
		t.Error("it has ended before that was told")
	}
	testenv.Until(t, 30*time.Second, "the app has ended", func() bool { return !m.serves("v2") })
}
