package health

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"time"

	"github.com/starlingdeploy/starling/agent/sockets"
	"github.com/starlingdeploy/starling/internal/base/retry"
)

// Intervals for polling a connection's state. Each poll makes the kernel walk its connection table.
const minAcceptPoll, maxAcceptPoll = time.Millisecond, 50 * time.Millisecond

type dialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// dialRelease connects to an address that the release shares with other listeners, and fails unless the
// release accepts the connection.
func (c *Checker) dialRelease(ctx context.Context, network, address string) (net.Conn, error) {
	dialer := net.Dialer{Control: func(network, address string, conn syscall.RawConn) error {
		to, err := netip.ParseAddrPort(address)
		if err == nil {
			err = c.listensAt(to)
		}
		if err != nil {
			return err
		}
		control := conn.Control(func(fd uintptr) { err = sockets.MarkCheck(int(fd), strings.HasSuffix(network, "6")) })
		return errors.Join(control, err)
	}}
	conn, err := dialer.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return c.requireAccept(ctx, conn)
}

// listensAt fails unless the kernel can give a connection to that address to the release.
func (c *Checker) listensAt(to netip.AddrPort) error {
	all, err := sockets.Listeners(to.Port())
	if err != nil {
		return err
	}
	pids, err := c.Owner.Pids()
	if err != nil {
		return err
	}
	held := sockets.HeldBy(pids)
	for _, l := range sockets.Receivers(all, to.Addr()) {
		if held[l.Inode] != "" && isLocal(to.Addr()) {
			return nil
		}
	}
	return fmt.Errorf("this release does not listen on %s", to)
}

// requireAccept returns conn once the release has accepted it, and closes it on failure. If the listener
// accepts only connections with data, the first write waits instead.
func (c *Checker) requireAccept(ctx context.Context, conn net.Conn) (net.Conn, error) {
	switch deferred, err := c.awaitAccept(ctx, conn, true); {
	case err != nil:
		return nil, errors.Join(err, conn.Close())
	case deferred:
		return &deferredConn{Conn: conn, verify: func() error { _, err := c.awaitAccept(ctx, conn, false); return err }}, nil
	}
	return conn, nil
}

func (c *Checker) awaitAccept(ctx context.Context, conn net.Conn, mayDefer bool) (deferred bool, err error) {
	to, from := peerOf(conn), conn.LocalAddr().(*net.TCPAddr).AddrPort()
	pause := retry.Backoff{Min: minAcceptPoll, Max: maxAcceptPoll}
	for foreign := false; ; {
		state, inode, err := sockets.ServerSideOf(to.Port(), from.Port())
		switch {
		case err != nil:
			return false, err
		case state == sockets.Deferred && mayDefer:
			return true, nil
		case state == sockets.Closed && !foreign:
			return false, nil // too quick to be seen; listensAt and the steering program leave only this release
		case state == sockets.Accepted:
			pids, err := c.Owner.Pids()
			if err != nil || sockets.HeldBy(pids)[inode] != "" {
				return false, err
			}
			// The release may have closed it just now, or may be passing it to a worker.
			state, _, err = sockets.ServerSideOf(to.Port(), from.Port())
			if err != nil {
				return false, err
			}
			foreign = foreign || state == sockets.Accepted
		}
		if state == sockets.Closed && foreign || pause.Wait(ctx) != nil {
			return false, fmt.Errorf("this release did not accept the connection to %s", to)
		}
	}
}

// deferredConn sends one byte, which makes the server accept, and verifies who did before it sends the rest.
type deferredConn struct {
	net.Conn
	verify func() error // nil once it has passed
}

func (c *deferredConn) Write(b []byte) (int, error) {
	if c.verify == nil || len(b) == 0 {
		return c.Conn.Write(b)
	}
	if _, err := c.Conn.Write(b[:1]); err != nil {
		return 0, err
	}
	if err := c.verify(); err != nil {
		return 1, err
	}
	c.verify = nil
	n, err := c.Conn.Write(b[1:])
	return 1 + n, err
}

// CheckedPort returns the port of an HTTP or TCP check if it is one of this machine's, else 0.
func (c *Checker) CheckedPort(ctx context.Context) uint16 {
	address, err := c.Env.Expand(c.Spec.HTTP + c.Spec.TCP)
	if err != nil || address == "" {
		return 0
	}
	authority := authorityOf(address)
	authority = authority[strings.LastIndexByte(authority, '@')+1:]
	host, service, err := net.SplitHostPort(authority)
	if err != nil { // a URL without a port
		host = strings.Trim(authority, "[]")
		service, _, _ = strings.Cut(strings.ToLower(address), ":")
	}
	ctx, cancel := context.WithTimeout(ctx, c.Spec.Timeout.D())
	defer cancel()
	port, err := net.DefaultResolver.LookupPort(ctx, "tcp", service)
	if err != nil {
		return 0
	}
	if host != "" {
		ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		if err != nil || !isLocal(ips[0]) {
			return 0
		}
	}
	return uint16(port)
}
