// Package hostnet abstracts a host's sockets, so that a benchmark can run whole agents on an in-memory network.
package hostnet

import (
	"context"
	"net"
)

// Network opens sockets. Addresses are ip:port, and the sockets report theirs as *net.UDPAddr and *net.TCPAddr.
type Network interface {
	ListenUDP(addr string) (net.PacketConn, error)
	ListenTCP(addr string) (net.Listener, error)
	DialTCP(ctx context.Context, addr string) (net.Conn, error)
}

// OrSystem returns n, or the operating system's network if n is nil.
func OrSystem(n Network) Network {
	if n == nil {
		return system{}
	}
	return n
}

type system struct{}

func (system) ListenUDP(addr string) (net.PacketConn, error) { return net.ListenPacket("udp", addr) }

func (system) ListenTCP(addr string) (net.Listener, error) { return net.Listen("tcp", addr) }

func (system) DialTCP(ctx context.Context, addr string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}
