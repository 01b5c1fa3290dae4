package transport

import (
	"errors"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestRaftDialsOnlyTheNamedServer(t *testing.T) {
	w := newWorld(t, "c")
	self := w.listen(t, "us", "a", starling.RoleServer)
	for name, tc := range map[string]struct {
		peer *Endpoint
		want error
	}{
		"the server":     {w.listen(t, "us", "b", starling.RoleServer), nil},
		"the caller":     {self, starling.ErrUnavailable},
		"another server": {w.listen(t, "us", "c", starling.RoleServer), starling.ErrUnavailable},
		"another region": {w.listen(t, "eu", "b", starling.RoleServer), starling.ErrUnavailable},
		"a machine":      {w.listen(t, "us", "b", starling.RoleMachine), starling.ErrUnavailable},
	} {
		conn, err := self.RaftLayer().DialServer("b", raft.ServerAddress(tc.peer.Addr()), 0)
		if !errors.Is(err, tc.want) {
			t.Errorf("%s: got %v, want %v", name, err, tc.want)
		}
		if err == nil {
			closeAll(t, conn)
		}
	}
}

// anyName is a raft.StreamLayer that dials whichever server of the region has an address.
type anyName struct{ *RaftLayer }

func (l anyName) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	return l.DialServer("", to, timeout)
}
