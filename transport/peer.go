package transport

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// DialServer is Dial for a server of a region, and unless name is empty, for the server of that name. Addresses pass
// from host to host, so any other peer counts as unreachable: it gets no stream, and the error wraps starling.ErrUnavailable.
func (e *Endpoint) DialServer(ctx context.Context, addr string, k Kind, region, name string) (*Conn, error) {
	return e.dialChecked(ctx, addr, k, func(peer starling.Identity) error {
		switch {
		case peer.Region != region || !peer.Has(starling.RoleServer):
			return fmt.Errorf("%w: reached %s/%s instead of a server of region %s", starling.ErrUnavailable, peer.Region, peer.Name, region)
		case name != "" && peer.Name != name:
			return fmt.Errorf("%w: reached %s instead of %s", starling.ErrUnavailable, peer.Name, name)
		}
		return nil
	})
}

// Identify returns the verified identity of the endpoint at addr, whatever its region and roles.
func (e *Endpoint) Identify(ctx context.Context, addr string) (starling.Identity, error) {
	l, err := e.connect(ctx, slotKey{addr, laneSmall}, KindControl)
	if err != nil {
		return starling.Identity{}, fmt.Errorf("identify %s: %w", addr, err)
	}
	defer l.leave()
	return l.peer, nil
}

// resolveAgain drops a connection that was made to a host name, so that the next dial sees a corrected DNS record.
func (e *Endpoint) resolveAgain(key slotKey, l *link) {
	if _, err := netip.ParseAddrPort(key.addr); err != nil {
		e.drop(key, l)
	}
}
