package control

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestUpgradeOrder(t *testing.T) {
	var members []starling.Node
	for _, name := range []string{"cache1", "cache2", "server1", "server2", "server3", "worker1", "worker2"} {
		members = append(members, starling.Node{Name: name, Alive: true, Roles: []starling.Role{starling.Role(name[:len(name)-1])}})
	}
	health := starling.RaftHealth{Healthy: true, FailureTolerance: 1, Servers: []starling.RaftServerHealth{{Name: "server1", Leader: true}, {Name: "server2"}, {Name: "server3"}}}
	var b upgradeBoard
	now := time.Unix(100, 0)
	report := func(name string, state rpc.UpgradeState) {
		b.record("a", name, rpc.UpgradeReport{Attempt: "a", State: state, Reason: "crashed"}, health, now)
	}
	expect := func(status string, want ...string) {
		t.Helper()
		if got, s := b.next("a", members, now); !slices.Equal(got, want) || !strings.Contains(s.Waiting+s.Failed, status) || status == "" && s.Waiting != "" {
			t.Errorf("next %v with %+v, want %v with %q", got, s, want, status)
		}
	}
	for _, n := range members {
		expect("downloading")
		report(n.Name, rpc.UpgradeStaged)
	}
	for risk, change := range map[string]func(){"all servers are healthy": func() { health.Healthy = false }, "three voters": func() { health.FailureTolerance = 0 }} {
		change()
		report("server2", rpc.UpgradeStaged)
		expect(risk)
		health.Healthy, health.FailureTolerance = true, 1
	}
	report("server2", rpc.UpgradeStaged)
	for _, name := range []string{"server2", "server3", "server1", "cache1", "cache2"} {
		expect("is next", name)
		report(name, rpc.UpgradeTrial)
		expect(name + " is restarting")
		report(name, rpc.UpgradeDone)
	}
	expect("5 of 7", "worker1", "worker2")
	report("worker1", rpc.UpgradeFailed)
	expect("worker1: crashed")
	report("worker1", rpc.UpgradeDone)
	report("worker2", rpc.UpgradeDone)
	expect("")
}
