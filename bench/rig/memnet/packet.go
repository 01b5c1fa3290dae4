package memnet

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	udpHeaderBytes   = 42 // with Ethernet and IPv4
	maxPayloadBytes  = 1472
	maxQueuedPackets = 1024 // at a socket
	firstFreePort    = 32768
)

type packet struct {
	from     *net.UDPAddr
	to       *Host
	port     uint16
	due      time.Duration
	switched bool // it has entered the receiver's downlink
	size     int
	data     [maxPayloadBytes]byte
}

var packets = sync.Pool{New: func() any { return new(packet) }}

// forward moves a packet that is due to the receiver's downlink, or from there to its socket.
func (n *Network) forward(p *packet, now time.Duration) {
	to := p.to
	if !p.switched {
		if to.down.full(p.due) {
			to.traffic.Dropped++
			return
		}
		to.traffic.UDPIn += int64(p.size + udpHeaderBytes)
		if p.switched, p.due = true, n.transmit(&to.down, p.due, p.size+udpHeaderBytes); p.due > now {
			n.schedule(p)
			return
		}
	}
	if c := to.sockets[p.port]; c != nil && !to.off {
		select {
		case c.queue <- p:
		default:
			to.traffic.Dropped++
		}
	}
}

// packetConn is a UDP socket with one reader.
type packetConn struct {
	host  *Host
	addr  *net.UDPAddr
	queue chan *packet // nil entries wake the reader

	closed, expired atomic.Bool
}

// ListenUDP opens a socket. Port 0 stands for a free one.
func (h *Host) ListenUDP(addr string) (net.PacketConn, error) {
	at, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, err
	}
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	if at.Port() == 0 {
		h.lastPort = max(h.lastPort+1, firstFreePort)
		at = netip.AddrPortFrom(at.Addr(), h.lastPort)
	}
	if h.sockets[at.Port()] != nil {
		return nil, syscall.EADDRINUSE
	}
	c := &packetConn{host: h, addr: net.UDPAddrFromAddrPort(netip.AddrPortFrom(h.ip, at.Port())), queue: make(chan *packet, maxQueuedPackets)}
	h.sockets[at.Port()] = c
	return c, nil
}

func (c *packetConn) WriteTo(b []byte, addr net.Addr) (int, error) {
	switch {
	case c.closed.Load():
		return 0, net.ErrClosed
	case len(b) > maxPayloadBytes:
		return 0, syscall.EMSGSIZE
	}
	h, n, dest := c.host, c.host.network, addr.(*net.UDPAddr).AddrPort()
	p := packets.Get().(*packet)
	p.from, p.port, p.switched, p.size = c.addr, dest.Port(), false, copy(p.data[:], b)
	now := n.now()
	n.mu.Lock()
	defer n.mu.Unlock()
	if h.up.full(now) {
		h.traffic.Dropped++
		return len(b), nil
	}
	h.traffic.UDPOut += int64(len(b) + udpHeaderBytes)
	p.due = n.transmit(&h.up, now, len(b)+udpHeaderBytes) + n.conf.Latency
	if p.to = n.hosts[dest.Addr().Unmap()]; h.reaches(p.to) && h.passes(uint16(c.addr.Port)) && p.to.passes(p.port) && n.rng.Float64() >= n.conf.Loss {
		n.schedule(p)
	}
	return len(b), nil
}

func (c *packetConn) ReadFrom(b []byte) (int, net.Addr, error) {
	for {
		switch {
		case c.closed.Load():
			return 0, nil, net.ErrClosed
		case c.expired.Load():
			return 0, nil, os.ErrDeadlineExceeded
		}
		if p := <-c.queue; p != nil {
			n, from := copy(b, p.data[:p.size]), p.from
			packets.Put(p)
			return n, from, nil
		}
	}
}

func (c *packetConn) wake() {
	select {
	case c.queue <- nil:
	default: // the reader is not waiting
	}
}

func (c *packetConn) Close() error {
	if c.closed.Swap(true) {
		return net.ErrClosed
	}
	c.wake()
	c.host.network.mu.Lock()
	defer c.host.network.mu.Unlock()
	delete(c.host.sockets, uint16(c.addr.Port))
	return nil
}

// SetReadDeadline supports only interrupting the reader, and undoing that.
func (c *packetConn) SetReadDeadline(t time.Time) error {
	if t.After(time.Now()) {
		return errors.ErrUnsupported
	}
	c.expired.Store(!t.IsZero())
	c.wake()
	return nil
}

func (c *packetConn) SetDeadline(t time.Time) error    { return c.SetReadDeadline(t) }
func (c *packetConn) SetWriteDeadline(time.Time) error { return nil } // writes never block
func (c *packetConn) LocalAddr() net.Addr              { return c.addr }

// SyscallConn accepts all socket options. quic-go discovers the path MTU only after it has disabled fragmentation.
func (c *packetConn) SyscallConn() (syscall.RawConn, error) { return rawConn{}, nil }

type rawConn struct{}

func (rawConn) Control(func(uintptr)) error    { return nil }
func (rawConn) Read(func(uintptr) bool) error  { return errors.ErrUnsupported }
func (rawConn) Write(func(uintptr) bool) error { return errors.ErrUnsupported }
