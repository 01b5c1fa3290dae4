package transport

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/net/ipv4"

	"github.com/starlingdeploy/starling/internal/host/rawsock"
)

// yieldPackets is after how many packets the reader lets connections process them. quic-go queues
// 256 for each connection and drops the rest, which the sender takes for congestion.
const yieldPackets = 192

// socket is the UDP socket as quic-go uses it. Receiving goes through ReadBatch, which quic-go finds
// by that name, and sending through WriteMsgUDP. Everything else goes straight to the *net.UDPConn.
type socket struct {
	*net.UDPConn
	batch  batchReader
	writer messageWriter

	gro          bool
	merger       *writeMerger // nil: each write is a system call
	receiveBytes int

	// Only ReadBatch, which quic-go calls from one goroutine, touches these.
	messages  []ipv4.Message // what a read fills; empty without GRO
	supers    [superDatagramsPerRead]superDatagram
	next      int // supers[next:filled] are not handed out yet
	filled    int
	delay     receiveDelay
	unyielded int // packets handed out since the reader last yielded

	reads, packets, sentBytes atomic.Uint64
}

// port is a socket as an endpoint uses it.
type port interface {
	net.PacketConn
	bound() netip.AddrPort
	count(*Stats)
}

// batchReader is ipv4.PacketConn's recvmmsg(2). Despite its name it reads IPv6 as well.
type batchReader interface {
	ReadBatch(ms []ipv4.Message, flags int) (int, error)
}

// bind opens the UDP socket of an endpoint.
func bind(cfg *Config) (*socket, error) {
	addr, err := net.ResolveUDPAddr("udp", cfg.Bind)
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", cfg.Bind, err)
	}
	conn, err := net.ListenUDP("udp", addr)
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return nil, fmt.Errorf("listen on %s: UDP port %d is in use: stop the process that is using it (find it with `ss -lunp 'sport = :%d'`) or choose another port for QUIC: %w",
			cfg.Bind, addr.Port, addr.Port, err)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return nil, fmt.Errorf("listen on %s: this machine has no such address: %w", cfg.Bind, err)
	case err != nil:
		return nil, fmt.Errorf("listen on %s: %w", cfg.Bind, err)
	}
	raw, err := rawsock.NewUDP(conn)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("listen on %s: %w", cfg.Bind, err), conn.Close())
	}
	s := &socket{UDPConn: conn, batch: raw, writer: raw, delay: receiveDelay{most: cfg.ReceiveCoalesce}}
	if cfg.MergeWrites {
		s.merger = &writeMerger{conn: raw}
	}
	if s.receiveBytes, err = growBuffers(conn); err != nil || s.receiveBytes < socketBufferBytes {
		cfg.Logger.Warn("the UDP buffers are small, which limits throughput: set the sysctls net.core.rmem_max and net.core.wmem_max to 7500000",
			slog.Int("receive_bytes", s.receiveBytes), slog.Int("want_bytes", socketBufferBytes), slog.Any("error", err))
	}
	if !cfg.DisableGRO {
		if err := enableGRO(conn); err != nil {
			cfg.Logger.Info("this kernel does not merge received UDP packets; reading them one by one", slog.Any("error", err))
		} else {
			s.useGRO()
		}
	}
	return s, nil
}

func (s *socket) useGRO() {
	s.gro = true
	s.messages = make([]ipv4.Message, superDatagramsPerRead)
	for i := range s.messages {
		s.messages[i].Buffers = [][]byte{make([]byte, maxSuperDatagramBytes)}
		s.messages[i].OOB = make([]byte, controlBytes)
		s.supers[i].control = make([]byte, 0, controlBytes)
	}
}

func (s *socket) bound() netip.AddrPort {
	a := s.LocalAddr().(*net.UDPAddr).AddrPort()
	return netip.AddrPortFrom(a.Addr().Unmap(), a.Port())
}

// count adds what the socket knows.
func (s *socket) count(st *Stats) {
	st.GRO, st.ReceiveBytes = s.gro, s.receiveBytes
	st.SocketReads, st.PacketsIn = s.reads.Load(), s.packets.Load()
}

// ReadBatch fills ms with one packet each and returns how many. quic-go wants the error of a
// read as it is, to know a time-out by its type.
func (s *socket) ReadBatch(ms []ipv4.Message, flags int) (int, error) {
	if s.unyielded >= yieldPackets {
		s.unyielded = 0
		runtime.Gosched()
	}
	if s.next == s.filled {
		if wait := s.delay.next(time.Now(), s.packets.Load()*maxPacketBytes, s.sentBytes.Load()); wait > 0 {
			time.Sleep(wait)
			s.unyielded = 0
		}
		if !s.gro {
			n, err := s.batch.ReadBatch(ms, flags)
			if n > 0 {
				s.unyielded += n
				s.packets.Add(uint64(n))
				s.noteRead(n == len(ms))
			}
			return n, err
		}
		if err := s.readSupers(flags); err != nil {
			return 0, err
		}
	}
	n := 0
	for n < len(ms) && s.next < s.filled {
		super := &s.supers[s.next]
		m := &ms[n]
		m.N = super.cut(m.Buffers[0])
		m.NN = copy(m.OOB, super.control)
		m.Addr = super.from
		m.Flags = 0
		n++
		if len(super.rest) == 0 {
			s.next++
		}
	}
	s.unyielded += n
	s.packets.Add(uint64(n))
	return n, nil
}

func (s *socket) noteRead(full bool) {
	s.reads.Add(1)
	s.delay.readAt, s.delay.full = time.Now(), full
}

func (s *socket) readSupers(flags int) error {
	n, err := s.batch.ReadBatch(s.messages, flags)
	if err != nil {
		return err
	}
	s.noteRead(n == len(s.messages))
	s.next, s.filled = 0, n
	for i := range n {
		m, super := &s.messages[i], &s.supers[i]
		super.segmentBytes, super.control = splitControl(m.OOB[:m.NN], groLevel, groType, super.control[:0])
		if super.segmentBytes <= 0 { // a single packet
			super.segmentBytes = max(m.N, 1)
		}
		super.rest, super.from = m.Buffers[0][:m.N], m.Addr
	}
	return nil
}

// WriteMsgUDP sends one packet, or several of one size if oob asks for segmentation.
func (s *socket) WriteMsgUDP(b, oob []byte, addr *net.UDPAddr) (n, oobn int, err error) {
	s.sentBytes.Add(uint64(len(b)))
	if s.merger != nil && s.merger.take(b, oob, addr) {
		return len(b), len(oob), nil
	}
	return s.writer.WriteMsgUDP(b, oob, addr)
}
