package memnet

import (
	"bytes"
	"context"
	"net"
	"net/netip"
	"syscall"
	"time"
)

// Streams share the links with packets, but have no congestion control: they wait where a packet would be dropped.
const (
	segmentBytes     = 1448
	tcpOverheadBytes = 99 // for each segment: its headers, and half an acknowledgement
	burstBytes       = 8 * segmentBytes
	windowBursts     = 8
	retransmitAfter  = time.Second
	maxRetransmits   = 120
	maxBacklog       = 128
)

type listener struct {
	host    *Host
	addr    netip.AddrPort
	backlog chan net.Conn
	closed  chan struct{}
}

// ListenTCP opens a listener on a fixed port.
func (h *Host) ListenTCP(addr string) (net.Listener, error) {
	at, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, err
	}
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	if h.listeners[at.Port()] != nil {
		return nil, syscall.EADDRINUSE
	}
	l := &listener{h, at, make(chan net.Conn, maxBacklog), make(chan struct{})}
	h.listeners[at.Port()] = l
	return l, nil
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.addr) }

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.backlog:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	l.host.network.mu.Lock()
	defer l.host.network.mu.Unlock()
	if l.host.listeners[l.addr.Port()] != l {
		return net.ErrClosed
	}
	delete(l.host.listeners, l.addr.Port())
	close(l.closed)
	return nil
}

// DialTCP connects after one round trip. It waits for a host that is unreachable. A connection to the loopback
// address takes no time and is not counted.
func (h *Host) DialTCP(ctx context.Context, addr string) (net.Conn, error) {
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, err
	}
	wait := 2 * h.network.conf.Latency
	if to.Addr().IsLoopback() {
		wait = 0
	}
	for range maxRetransmits {
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if conn, err := h.connect(to); conn != nil || err != nil {
			return conn, err
		}
		wait = retransmitAfter
	}
	return nil, syscall.ETIMEDOUT
}

// connect returns nil twice if there is no answer.
func (h *Host) connect(to netip.AddrPort) (net.Conn, error) {
	n := h.network
	n.mu.Lock()
	defer n.mu.Unlock()
	peer := n.hosts[to.Addr()]
	if to.Addr().IsLoopback() {
		peer = h
	}
	if !h.reaches(peer) {
		return nil, nil
	}
	l := peer.listeners[to.Port()]
	if l == nil {
		return nil, syscall.ECONNREFUSED
	}
	if len(l.backlog) == maxBacklog {
		return nil, nil
	}
	dialled, accepted := net.Pipe()
	if peer != h {
		near := accepted
		var far net.Conn
		far, accepted = net.Pipe()
		go n.relay(h, peer, near, far)
		go n.relay(peer, h, far, near)
	}
	from := &net.TCPAddr{IP: h.ip.AsSlice()}
	l.backlog <- streamConn{accepted, l.Addr(), from}
	return streamConn{dialled, from, l.Addr()}, nil
}

type streamConn struct {
	net.Conn
	local, remote net.Addr
}

func (c streamConn) LocalAddr() net.Addr  { return c.local }
func (c streamConn) RemoteAddr() net.Addr { return c.remote }

type burst struct {
	data []byte // nil: the end of the stream
	due  time.Duration
}

// relay carries one direction of a stream.
func (n *Network) relay(from, to *Host, source, sink net.Conn) {
	window := make(chan burst, windowBursts)
	defer close(window)
	go func() {
		defer sink.Close()
		for b := range window {
			time.Sleep((b.due + Tick - 1).Truncate(Tick) - n.now())
			if b.data != nil {
				_, _ = sink.Write(b.data) // fails if the receiver has closed, which the other direction reports
			}
		}
	}()
	for buf := make([]byte, burstBytes); ; {
		size, err := source.Read(buf)
		due, sent := n.send(from, to, size)
		if !sent || err != nil {
			window <- burst{nil, due}
			return
		}
		window <- burst{bytes.Clone(buf[:size]), due}
	}
}

// send waits until both links take a burst, and returns its arrival time. It returns false if the connection times out.
func (n *Network) send(from, to *Host, size int) (due time.Duration, sent bool) {
	size += (1 + size/segmentBytes) * tcpOverheadBytes
	for start := n.now(); n.now()-start < maxRetransmits*retransmitAfter; {
		n.mu.Lock()
		now, wait := n.now(), retransmitAfter
		if from.reaches(to) {
			wait = maxQueueDelay / 2
			if sent = !from.up.full(now) && !to.down.full(now); sent {
				from.traffic.TCPOut += int64(size)
				to.traffic.TCPIn += int64(size)
				due = max(n.transmit(&from.up, now, size), n.transmit(&to.down, now, size)) + n.conf.Latency
			}
		}
		n.mu.Unlock()
		if sent {
			break
		}
		time.Sleep(wait)
	}
	return due, sent
}
