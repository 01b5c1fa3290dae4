package control

import (
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
)

func TestReadinessComparesNewTargetsWithTheRunningApp(t *testing.T) {
	w := newWorld(t, 3)
	generation := w.release("web").Generation
	got, err := w.leader.Readiness(w.view(), &rpc.ReadinessRequest{App: "web", Targets: "name == east-1"}, w.Now)
	w.check(err)
	if got.Machines != 1 || got.Running != 3 || got.Leaving != 2 || got.Health != (rpc.GoalHealth{Generation: generation, Targets: 3, Healthy: 3}) {
		t.Errorf("got %+v", got)
	}
}
