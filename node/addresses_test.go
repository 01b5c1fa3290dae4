package node

import (
	"errors"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/raft/raftnode"
	"github.com/starlingdeploy/starling/transport"
)

// callerIn returns a process of a region that can call the rig's servers.
func (r *rig) callerIn(region string) *Process {
	credentials := (&rig{t: r.t, ca: r.ca, region: region}).issue("caller", starling.RoleServer)
	endpoint, err := transport.Listen(transport.Config{Bind: "127.0.0.1:0", Credentials: credentials})
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() {
		if err := endpoint.Close(); err != nil {
			r.t.Error(err)
		}
	})
	p := &Process{cfg: &settings{region: region}, endpoint: endpoint}
	p.toServers = p.newAnyServer()
	p.toServers.awaitSilence = nil
	return p
}

func TestAnotherServerAtAnAddressIsUnreachable(t *testing.T) {
	r := newRig(t, 1, patient())
	addr, local := r.servers[0].addr, r.callerIn(r.region)
	r.eventually("s1 answers", func() error {
		_, err := local.peerStats(t.Context(), raftnode.Peer{Name: "s1", Addr: addr})
		return err
	})
	_, err := local.peerStats(t.Context(), raftnode.Peer{Name: "s2", Addr: addr})
	testenv.WantError(t, err, starling.ErrUnavailable, "instead of s2")

	if _, err := r.callerIn("r2").peerStats(t.Context(), raftnode.Peer{Name: "s1", Addr: addr}); !errors.Is(err, errUndelivered) {
		t.Errorf("a request for a server of r2 was delivered to one of r1: %v", err)
	}
}
