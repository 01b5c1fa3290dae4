//go:build !linux

package rawsock

import (
	"net"

	"golang.org/x/net/ipv4"
)

// UDP uses ordinary system calls on this platform.
type UDP struct {
	*net.UDPConn
	*ipv4.PacketConn
}

// NewUDP returns a view of conn, which the caller still closes.
func NewUDP(conn *net.UDPConn) (*UDP, error) { return &UDP{conn, ipv4.NewPacketConn(conn)}, nil }
