package control

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/host/selftest"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestOnlyLiveNodesHaveHostFaults(t *testing.T) {
	w := newWorld(t, 2)
	for _, name := range []string{"east-1", "east-2", "c1", "removed"} {
		w.leader.CertificateReport(w.view(), starling.Identity{Name: name, Roles: []starling.Role{starling.RoleMachine}}, rpc.CertificateReport{Shortage: string(selftest.NoInodes), Clock: w.Now}, w.Now)
	}
	w.machines[1].Alive = false
	w.advance(time.Minute)
	if got := w.leader.HostFaults(w.view(), w.Now); got.Of("east-1") == "" || got.Of("east-2")+got.Of("removed") != "" {
		t.Errorf("%+v", got)
	}
}
