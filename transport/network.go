package transport

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
)

// networkConn is what quic-go needs of a socket to discover the path MTU.
type networkConn interface {
	net.PacketConn
	syscall.Conn
}

// networkPort is a socket of Config.Network.
type networkPort struct{ networkConn }

func (p networkPort) bound() netip.AddrPort { return p.LocalAddr().(*net.UDPAddr).AddrPort() }
func (p networkPort) count(*Stats)          {}

func openPort(cfg *Config) (port, error) {
	if cfg.Network == nil {
		return bind(cfg)
	}
	opened, err := cfg.Network.ListenUDP(cfg.Bind)
	if err != nil {
		return nil, err
	}
	conn, ok := opened.(networkConn)
	if !ok {
		return nil, errors.Join(fmt.Errorf("listen on %s: %T is not a syscall.Conn", cfg.Bind, opened), opened.Close())
	}
	return networkPort{conn}, nil
}
