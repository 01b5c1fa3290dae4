package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
)

// With Config.TCP on both ends, a blob stream within a region is a TCP connection with mutual TLS, to the port
// number of the QUIC endpoint. It costs less CPU than QUIC.
//
// Each such connection belongs to a QUIC connection between the same two certificates, and closes with it.
// Revocation, expiry, connection limits and the detection of dead peers therefore need no second implementation.
// The accepting side announces featureTCP in its welcome. After the TLS handshake the dialling side sends the
// 16-byte ID of the QUIC connection, and the accepting side answers with one byte, a code. Unless that is
// codeNone, the stream uses QUIC.
const (
	featureTCP = 2
	tcpALPN    = "starling-tcp/1"

	// TCPFallbackMessage is logged when a stream uses QUIC because TCP has failed.
	TCPFallbackMessage = "TCP connection for chunks failed; using QUIC for this peer"

	tcpConnectSlack  = 200 * time.Millisecond // beyond four round trips: a firewall may drop the SYN silently
	tcpRetryFirst    = 5 * time.Second
	tcpRetryMost     = 5 * time.Minute
	tcpAcceptPause   = 100 * time.Millisecond // after a failed accept, such as for lack of file descriptors
	maxTCPHandshakes = 256
)

// tcpPath is the TCP state of one QUIC connection.
type tcpPath struct {
	id       groupID
	streams  atomic.Int64 // accepted and open
	failures atomic.Int64 // consecutive, of dials
	retryAt  atomic.Int64 // Unix nanoseconds
}

// enableTCP lets a new connection carry blob streams over TCP. Paths between regions stay on QUIC, which stripes them.
func (e *Endpoint) enableTCP(l *link) {
	if e.tcp == nil || l.peer.Region != l.self.Region {
		return
	}
	state := l.quic.ConnectionState().TLS
	id, err := state.ExportKeyingMaterial("EXPORTER-starling-tcp", nil, len(groupID{}))
	if err != nil {
		e.warn(TCPFallbackMessage, slog.Any("peer", l.peer), slog.Any("error", err))
		return
	}
	l.tcp = &tcpPath{id: groupID(id)}
}

// tryTCP returns a blob stream over TCP, or nil if the stream should use QUIC. The caller has entered l.
func (e *Endpoint) tryTCP(ctx context.Context, l *link) *Conn {
	if l.tcp == nil || time.Now().UnixNano() < l.tcp.retryAt.Load() {
		return nil
	}
	stream, err := e.dialTCP(ctx, l)
	switch {
	case err == nil:
		l.tcp.failures.Store(0)
		return newTCPConn(stream, l, true, &e.counters)
	case ctx.Err() == nil && l.alive():
		pause := retry.Pause(int(l.tcp.failures.Add(1))-1, tcpRetryFirst, tcpRetryMost)
		l.tcp.retryAt.Store(time.Now().Add(pause).UnixNano())
		e.counters.tcpFallbacks.Add(1)
		e.warn(TCPFallbackMessage, slog.Any("peer", l.peer), slog.Duration("retry_in", pause), slog.Any("error", err))
	}
	return nil
}

func (e *Endpoint) dialTCP(ctx context.Context, l *link) (*tcpStream, error) {
	dialer := net.Dialer{Timeout: tcpConnectSlack + 4*l.quic.ConnectionStats().SmoothedRTT, KeepAlive: -1, Control: deferPortChoice}
	if ip := e.socket.bound().Addr(); !ip.IsUnspecified() { // the same source address as QUIC, for firewalls
		dialer.LocalAddr = &net.TCPAddr{IP: ip.AsSlice(), Zone: ip.Zone()}
	}
	raw, err := dialer.DialContext(ctx, "tcp", l.quic.RemoteAddr().String())
	if err != nil {
		return nil, err
	}
	socket := newTCPSocket(raw, true)
	conn := tls.Client(socket, fullRecords(e.tcpTLS.Client()))
	stop := context.AfterFunc(ctx, func() { _ = raw.Close() }) // the handshake reports the error
	err = requestTCP(conn, socket, l)
	if !stop() {
		return nil, context.Cause(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, raw.Close())
	}
	return newTCPStream(conn, socket, l), nil
}

// requestTCP is the dialling side of the handshake.
func requestTCP(conn *tls.Conn, socket *tcpSocket, l *link) error {
	if err := socket.beginHandshake(); err != nil {
		return err
	}
	if err := conn.Handshake(); err != nil {
		return err
	}
	if !samePeer(conn, l) {
		return errors.New("the TCP port answers with a different certificate than the QUIC port")
	}
	if _, err := conn.Write(l.tcp.id[:]); err != nil {
		return err
	}
	var answer [1]byte
	if _, err := io.ReadFull(conn, answer[:]); err != nil {
		return err
	}
	if why := code(answer[0]); why != codeNone {
		return explain(why, KindBlob, l.self, l.peer)
	}
	return conn.SetDeadline(time.Time{})
}

func samePeer(conn *tls.Conn, l *link) bool {
	return conn.ConnectionState().PeerCertificates[0].Equal(l.quic.ConnectionState().TLS.PeerCertificates[0])
}

// fullRecords makes connections use TLS records of the maximum size from the start.
func fullRecords(c *tls.Config) *tls.Config {
	c.DynamicRecordSizingDisabled = true
	if forClient := c.GetConfigForClient; forClient != nil {
		c.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			c, err := forClient(hello)
			if err != nil {
				return nil, err
			}
			return fullRecords(c), nil
		}
	}
	return c
}

// acceptTCP runs until the endpoint closes.
func (e *Endpoint) acceptTCP() {
	config := fullRecords(e.tcpTLS.Server())
	handshakes := make(chan struct{}, maxTCPHandshakes)
	for {
		raw, err := e.tcp.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		} else if err != nil {
			e.warn("failed to accept a TCP connection", slog.Any("error", err))
			if retry.Sleep(e.ctx, tcpAcceptPause) != nil {
				return
			}
			continue
		}
		select {
		case handshakes <- struct{}{}:
		default:
			e.counters.busy.Add(1)
			_ = raw.Close() // nothing was written; the caller falls back to QUIC
			continue
		}
		e.work.Go(func() {
			defer func() { <-handshakes }()
			stop := context.AfterFunc(e.ctx, func() { _ = raw.Close() }) // the handshake reports the error
			defer stop()
			socket := newTCPSocket(raw, false)
			if err := e.admitTCP(tls.Server(socket, config), socket); err != nil {
				e.cfg.Logger.Debug("refused a TCP connection", slog.Any("remote", raw.RemoteAddr()), slog.Any("error", errors.Join(err, raw.Close())))
			}
		})
	}
}

// admitTCP is the accepting side of the handshake. It queues the stream for Accept.
func (e *Endpoint) admitTCP(conn *tls.Conn, socket *tcpSocket) error {
	if err := socket.beginHandshake(); err != nil {
		return err
	}
	var id groupID
	if _, err := io.ReadFull(conn, id[:]); err != nil {
		return err
	}
	e.mu.Lock()
	l := e.tcpLinks[id]
	e.mu.Unlock()
	why := e.checkTCP(conn, l)
	_, err := conn.Write([]byte{byte(why)})
	if why != codeNone {
		return errors.Join(fmt.Errorf("refused with code %d", why), err)
	}
	if err = errors.Join(err, conn.SetDeadline(time.Time{})); err != nil {
		return err
	}
	stream := newTCPStream(conn, socket, l)
	l.tcp.streams.Add(1)
	context.AfterFunc(stream.Context(), func() { l.tcp.streams.Add(-1) })
	l.enter()
	e.enqueue(newTCPConn(stream, l, false, &e.counters))
	return nil
}

// checkTCP applies the rules for a QUIC stream of l to a TCP connection. l is nil if the ID is unknown.
func (e *Endpoint) checkTCP(conn *tls.Conn, l *link) code {
	var why code
	switch {
	case l == nil || !samePeer(conn, l):
		why = codeAbort
	case e.cfg.now().After(l.expires):
		why = codeExpired
	case l.tcp.streams.Load() >= int64(e.cfg.MaxStreamsPerConnection), len(e.queues[KindBlob]) == e.cfg.AcceptQueueStreams:
		e.counters.busy.Add(1)
		return codeBusy
	default:
		why = KindBlob.refuse(l.peer, l.self)
	}
	if why != codeNone {
		e.counters.refused.Add(1)
	}
	return why
}
