package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/quic-go/quic-go"

	"github.com/starlingdeploy/starling/transport/stripe"
)

// Streams between distant servers, caches and workers are striped (package stripe), if the accepting
// side announces featureStriping in its welcome. The first byte of such a stream is its kind plus
// stripedBit. A subflow starts with stripedBit alone, followed by the ID of its primary connection.
const (
	featureStriping = 1

	stripedBit  Kind = 0x80
	kindSubflow      = stripedBit

	// Below this round trip, one connection recovers from loss quickly enough.
	minStripedRTT = 10 * time.Millisecond
)

// groupID is derived from the TLS session of a primary connection, so only its two ends know it.
type groupID [16]byte

// byteStream is what Conn needs of a plain or a striped stream.
type byteStream interface {
	io.ReadWriteCloser
	CancelRead(quic.StreamErrorCode)
	CancelWrite(quic.StreamErrorCode)
	Context() context.Context
	SetDeadline(time.Time) error
	SetReadDeadline(time.Time) error
	SetWriteDeadline(time.Time) error
}

// enableStriping gives a new connection its group, unless one end is only a machine.
func (e *Endpoint) enableStriping(l *link) {
	if !hasAny(l.self, beyondMachine()) || !hasAny(l.peer, beyondMachine()) {
		return
	}
	state := l.quic.ConnectionState().TLS
	id, err := state.ExportKeyingMaterial("EXPORTER-starling-stripe", nil, len(l.groupID))
	if err != nil {
		e.warn("cannot stripe a connection", slog.Any("peer", l.peer), slog.Any("error", err))
		return
	}
	cfg := stripe.Config{Primary: l.quic, Pool: &e.stripes, BusyCode: quic.StreamErrorCode(codeBusy), Fail: func(err error) {
		l.close(codePath, fmt.Sprintf("a parallel connection failed: %.150v", err))
	}}
	if l.dialled {
		cfg.Dial = func(ctx context.Context) (stripe.Subflow, error) {
			s, err := e.dialSubflow(ctx, l)
			if err != nil {
				e.cfg.Logger.Debug("cannot open a parallel connection", slog.Any("peer", l.peer), slog.Any("error", err))
			}
			return s, err
		}
	}
	l.groupID, l.group = groupID(id), stripe.NewGroup(cfg)
}

// firstByte returns k, with stripedBit if a new stream of that kind is to be striped.
func (e *Endpoint) firstByte(l *link, k Kind) Kind {
	bulk := k == KindBlob || k == KindRaft || k == KindControl
	if bulk && l.group != nil && (e.cfg.alwaysStripe || l.quic.ConnectionStats().MinRTT >= minStripedRTT) {
		return k | stripedBit
	}
	return k
}

func (e *Endpoint) dialSubflow(ctx context.Context, primary *link) (stripe.Subflow, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	l, err := e.dialAddress(ctx, primary.quic.RemoteAddr().String(), laneBlob, handshakeIdleTimeout)
	if err != nil {
		return stripe.Subflow{}, err
	}
	stream, err := l.quic.OpenStreamSync(ctx)
	if err == nil && !e.convertToSubflow(l, primary) {
		err = errors.New("the connection has closed, or leads to a different node")
	}
	if err == nil {
		_, err = stream.Write(append([]byte{byte(kindSubflow)}, primary.groupID[:]...))
	}
	if err != nil {
		l.close(codeAbort, "cannot open a subflow")
		return stripe.Subflow{}, err
	}
	return subflowOf(l, stream), nil
}

// serveSubflow attaches an accepted connection to the primary connection that it names.
func (e *Endpoint) serveSubflow(l *link, stream *quic.Stream) {
	var id groupID
	timeout := time.AfterFunc(e.cfg.kindTimeout, func() { cancel(stream, codeSilent) })
	if _, err := io.ReadFull(stream, id[:]); timeout.Stop() && err == nil {
		for _, primary := range e.openLinks() {
			if primary.group != nil && !primary.dialled && primary.groupID == id && e.convertToSubflow(l, primary) {
				primary.group.Serve(subflowOf(l, stream))
				return
			}
		}
	}
	e.counters.refused.Add(1)
	l.close(codeAbort, "unknown primary connection")
}

// convertToSubflow exempts l from maxConnectionsPerPeer, since its group bounds it. It returns false if l cannot serve primary.
func (e *Endpoint) convertToSubflow(l, primary *link) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if _, open := e.links[l]; !open || l.subflow || l == primary || l.peerKey() != primary.peerKey() {
		return false
	}
	e.uncount(l)
	l.subflow = true
	return true
}

func subflowOf(l *link, stream *quic.Stream) stripe.Subflow {
	l.enter()
	l.retired.Store(true) // the sweep closes it after its stream
	return stripe.Subflow{Conn: l.quic, Stream: stream, Release: func(drain bool) {
		l.leave()
		if !drain {
			l.close(codeIdle, "the primary connection has closed")
		}
	}}
}

// BlobPath returns the round trip, the packet loss (0 to 1) and the number of connections of the
// blob streams dialled to addr. All are zero if there is no connection.
func (e *Endpoint) BlobPath(addr string) (rtt time.Duration, loss float64, connections int) {
	l := e.dialledLink(addr, laneBlob)
	if l == nil {
		return 0, 0, 0
	}
	stats := l.quic.ConnectionStats()
	if l.group != nil {
		if subflows, loss := l.group.Stats(); subflows > 0 {
			return stats.SmoothedRTT, loss, 1 + subflows
		}
	}
	// Only the outbound direction is known. Until many packets were sent, a lost MTU probe would dominate the rate.
	const minPackets = 1000
	if stats.PacketsSent >= minPackets {
		loss = min(float64(stats.PacketsLost)/float64(stats.PacketsSent), 1)
	}
	return stats.SmoothedRTT, loss, 1
}
