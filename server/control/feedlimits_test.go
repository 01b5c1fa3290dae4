package control

import (
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/raftfsm"
)

// A feed has room for all machines that can be revoked.
func TestAllRevokedFitIntoAFeed(t *testing.T) {
	if rpc.MaxRevoked < raftfsm.MaxRevokedMachines {
		t.Errorf("%d names in a feed, %d machines can be revoked", rpc.MaxRevoked, raftfsm.MaxRevokedMachines)
	}
}
