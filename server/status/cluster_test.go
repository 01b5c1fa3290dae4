package status_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestServerThatGossipHasForgottenCountsAsDead(t *testing.T) {
	b := servertest.NewBench(t, "us", nil)
	b.Raft.Others = []starling.RaftPeer{{Name: "absent", Addr: "absent.us:7471", Voter: true}}
	if r := b.Server.Status.RegionStatuses()[0]; len(r.Servers) != 2 || r.ServersAlive != 1 {
		t.Errorf("%d of %v are alive, want 1 of 2", r.ServersAlive, r.Servers)
	}
	if nodes := b.Server.Fleet.Nodes(t.Context(), starling.NodeFilter{Role: starling.RoleServer}); len(nodes) != 2 || nodes[0].Name != "absent" || nodes[0].Alive {
		t.Errorf("servers %+v", nodes)
	}
	if n, err := b.Server.Fleet.Node(t.Context(), "absent"); err != nil || n.Alive {
		t.Errorf("the server: %+v, %v", n, err)
	}
	warnings := b.Server.Status.Warnings()
	if !slices.ContainsFunc(warnings, func(w starling.Warning) bool { return strings.Contains(w.Hint, "remove-peer absent") }) {
		t.Errorf("warnings %v", warnings)
	}
}

func TestOtherRegionsSeeAForgottenServerAndNoMachines(t *testing.T) {
	testenv.Integration(t)
	bubble.Test(t, func(t *testing.T) {
		w := servertest.NewWorld(t, map[string]int{"us": 1, "eu": 3})
		us, eu := w.Regions["us"], w.Regions["eu"]
		w.Eventually("leaders", func() bool { return us.Leader() != nil && eu.Leader() != nil })
		leader := w.Led(eu).Node.Name
		members := eu.Members.Members()
		follower := slices.IndexFunc(members, func(n starling.Node) bool { return n.Name != leader })
		eu.Members.Set(slices.Delete(members, follower, follower+1)...)
		w.Eventually("us sees 2 of 3 servers and 0 machines", func() bool {
			r := w.Led(us).Status.RegionStatuses()[1]
			return r.ServersAlive == 2 && len(r.Servers) == 3 && r.Machines == 0
		})
	})
}
