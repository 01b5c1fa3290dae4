package membership

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-sockaddr"
	"github.com/hashicorp/memberlist"

	"github.com/starlingdeploy/starling/internal/host/hostnet"
)

const (
	maxDatagramBytes   = 64 << 10
	socketBufferBytes  = 2 << 20
	minDialTimeout     = time.Second             // applies only if grace is set
	maxDialTimeout     = 3500 * time.Millisecond // likewise; enough for three SYNs
	dialTick           = 100 * time.Millisecond
	socketFailurePause = 100 * time.Millisecond // after a failed read or accept
)

// socketTransport is memberlist's transport over one UDP and one TCP port. It replaces memberlist.NetTransport,
// which allocates 64 KiB for every packet and keeps it until the packet has been handled. When many members
// changed at once, that took a tenth of an agent's CPU time and up to 64 MiB.
type socketTransport struct {
	network  hostnet.Network
	udp      net.PacketConn
	tcp      net.Listener
	ip       net.IP // as configured
	log      *slog.Logger
	grace    time.Duration // see graceConn; 0: none
	pacer    pacer
	packets  chan *memberlist.Packet
	streams  chan net.Conn
	silences chan time.Duration // gaps of at least minSilence between two packets
	closed   chan struct{}
	once     sync.Once
	readers  sync.WaitGroup

	acks     chan uint32 // sequence numbers in answers to ping
	wantAcks atomic.Bool

	received   atomic.Uint64                // packets
	lastPacket atomic.Pointer[time.Time]    // nil: none yet
	expired    atomic.Pointer[expiredGrace] // the latest
}

// listenSockets opens both ports. With port 0, the UDP port of the number that TCP was given may be in use.
func listenSockets(network hostnet.Network, ip net.IP, port int, log *slog.Logger) (*socketTransport, error) {
	tcp, err := network.ListenTCP((&net.TCPAddr{IP: ip, Port: port}).String())
	if err != nil {
		return nil, err
	}
	t := &socketTransport{
		network: network, tcp: tcp, ip: ip, log: log, silences: make(chan time.Duration, 1), acks: make(chan uint32, 2*maxPingsPerTick),
		packets: make(chan *memberlist.Packet), streams: make(chan net.Conn), closed: make(chan struct{}),
	}
	if t.udp, err = network.ListenUDP((&net.UDPAddr{IP: ip, Port: t.port()}).String()); err != nil {
		return nil, errors.Join(err, tcp.Close())
	}
	if udp, ok := t.udp.(*net.UDPConn); ok {
		if err := udp.SetReadBuffer(socketBufferBytes); err != nil {
			log.Debug("the gossip socket keeps its default buffer", "error", err)
		}
	}
	t.readers.Go(t.readPackets)
	t.readers.Go(t.acceptStreams)
	return t, nil
}

func (t *socketTransport) port() int { return t.tcp.Addr().(*net.TCPAddr).Port }

func (t *socketTransport) readPackets() {
	buf, last := make([]byte, maxDatagramBytes), time.Now()
	for {
		n, from, err := t.udp.ReadFrom(buf)
		if err != nil && !t.retryAfter(err) {
			return
		}
		if err != nil || n == 0 {
			continue
		}
		t.received.Add(1)
		t.noteAck(buf[:n])
		if silence := time.Since(last); silence >= minSilence && len(t.silences) == 0 { // this is the only sender
			t.silences <- silence
		}
		last = time.Now()
		t.lastPacket.Store(new(last))
		select {
		case t.packets <- &memberlist.Packet{Buf: bytes.Clone(buf[:n]), From: from, Timestamp: time.Now()}:
			runtime.Gosched() // on one core, memberlist's handler would otherwise fall behind and drop messages
		case <-t.closed:
			return
		}
	}
}

func (t *socketTransport) acceptStreams() {
	for {
		conn, err := t.tcp.Accept()
		if err != nil {
			if !t.retryAfter(err) {
				return
			}
			continue
		}
		select {
		case t.streams <- conn:
		case <-t.closed:
			_ = conn.Close() // nothing was written
			return
		}
	}
}

// retryAfter logs a socket's error and pauses. It returns false once the transport is shut down.
func (t *socketTransport) retryAfter(err error) bool {
	if errors.Is(err, net.ErrClosed) {
		return false
	}
	t.log.Error("failed to receive gossip", "error", err)
	select {
	case <-time.After(socketFailurePause):
		return true
	case <-t.closed:
		return false
	}
}

// FinalAdvertiseAddr implements memberlist.Transport. Without a configured address it returns the bound one,
// or a private address of this host if that is a wildcard.
func (t *socketTransport) FinalAdvertiseAddr(configured string, port int) (net.IP, int, error) {
	if configured == "" {
		configured, port = t.ip.String(), t.port()
		if t.ip.IsUnspecified() {
			var err error
			if configured, err = sockaddr.GetPrivateIP(); err != nil {
				return nil, 0, fmt.Errorf("list this host's addresses: %w", err)
			}
		}
	}
	ip, err := netip.ParseAddr(configured)
	if err != nil {
		return nil, 0, errors.New("this host has no private IP address: set advertise")
	}
	return ip.Unmap().AsSlice(), port, nil
}

// WriteTo implements memberlist.Transport.
func (t *socketTransport) WriteTo(b []byte, addr string) (time.Time, error) {
	to, err := netip.ParseAddrPort(addr) // members advertise IP addresses
	if err != nil {
		return time.Time{}, err
	}
	_, err = t.udp.WriteTo(b, net.UDPAddrFromAddrPort(to))
	sent := time.Now()
	t.pacer.pause(b, t.closed)
	return sent, err
}

// DialTimeout implements memberlist.Transport.
func (t *socketTransport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	if t.grace == 0 {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		return t.network.DialTCP(ctx, addr)
	}
	ctx, cancel := withTickTimeout(min(max(timeout, minDialTimeout), maxDialTimeout), time.After)
	defer cancel()
	conn, err := t.network.DialTCP(ctx, addr)
	if err != nil {
		return nil, err
	}
	if e := t.expired.Load(); e != nil && e.addr == addr && time.Since(e.at) < t.grace {
		return conn, nil
	}
	return graceConn{conn, t.grace, func() { t.expired.Store(&expiredGrace{addr, time.Now()}) }}, nil
}

// withTickTimeout returns a context that ends after timeout, counted in consecutive sleeps of dialTick. A stall of
// this process uses up one tick, however long it lasts, so an overloaded member does not suspect healthy ones.
func withTickTimeout(timeout time.Duration, after func(time.Duration) <-chan time.Time) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		defer cancel()
		for range timeout / dialTick {
			select {
			case <-after(dialTick):
			case <-ctx.Done():
				return
			}
		}
	}()
	return ctx, cancel
}

// graceConn extends the deadline of a stream.
//
// When a UDP probe gets no answer, memberlist repeats it over TCP and waits for the outcome. If the connection
// is accepted, the member's host is up and its process exists: it is probably short of CPU, and suspecting it
// would only add load. A killed process and an unreachable host fail to connect, and get no grace.
type graceConn struct {
	net.Conn
	grace     time.Duration
	onTimeout func()
}

// expiredGrace records a member that did not answer within the grace. It gets no further grace for the same time:
// probes run one at a time, so waiting for it again would delay the detection of other failures.
type expiredGrace struct {
	addr string
	at   time.Time
}

func (c graceConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		c.onTimeout()
	}
	return n, err
}

func (c graceConn) SetDeadline(t time.Time) error {
	if !t.IsZero() {
		t = time.Now().Add(max(time.Until(t), 0) + c.grace)
	}
	return c.Conn.SetDeadline(t)
}

// PacketCh implements memberlist.Transport.
func (t *socketTransport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// StreamCh implements memberlist.Transport.
func (t *socketTransport) StreamCh() <-chan net.Conn { return t.streams }

// Shutdown implements memberlist.Transport. It may be called more than once.
func (t *socketTransport) Shutdown() (err error) {
	t.once.Do(func() {
		close(t.closed)
		err = errors.Join(t.udp.Close(), t.tcp.Close())
		t.readers.Wait()
	})
	return err
}
