package workers

import (
	"maps"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestAHookIsGrantedToOneAtATime(t *testing.T) {
	b := NewHookBoard()
	if first, second, other := b.BeginGrant("d1/pre"), b.BeginGrant("d1/pre"), b.BeginGrant("d2/pre"); !first || second || !other {
		t.Errorf("first: %t, second: %t, another hook: %t", first, second, other)
	}
	if b.EndGrant("d1/pre"); !b.BeginGrant("d1/pre") {
		t.Error("it cannot be granted again")
	}
}

func TestOnlyRunningHooksHaveLeases(t *testing.T) {
	pre := starling.HookRun{Scope: starling.HookDeployment, State: starling.HookRunning, Lease: 7}
	waiting := starling.HookRun{Scope: starling.HookDeployment, Post: true}
	got := maps.Collect(HookLeases([]*starling.Deployment{{ID: "d1", Hooks: []starling.HookRun{pre, waiting}}, {ID: "d2", Hooks: []starling.HookRun{pre}}}))
	if !maps.Equal(got, map[string]uint64{"d1/pre.deployment": 7, "d2/pre.deployment": 7}) {
		t.Errorf("leases: %v", got)
	}
}
