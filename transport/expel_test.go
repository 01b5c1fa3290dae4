package transport

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// SetCredentials cannot see a connection whose handshake is in progress, or that has no Raft stream yet.
func TestSweepClosesRaftConnectionsOfAReplacedCertificate(t *testing.T) {
	w := newWorld(t, "c")
	a, b := w.listen(t, "r", "a", starling.RoleServer), w.listen(t, "r", "b", starling.RoleServer)
	near, _ := pair(t, a, b, KindRaft)
	if a.expelExpired(); !near.link.alive() {
		t.Fatal("a connection with the current certificate was closed")
	}
	a.credentials.Store(w.credentials(t, "r", "a", starling.RoleServer))
	if a.expelExpired(); near.link.alive() {
		t.Error("Raft continues with the replaced certificate")
	}
}
