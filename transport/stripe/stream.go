package stripe

import (
	"context"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quic-go/quic-go"

	"github.com/starlingdeploy/starling/internal/base/broadcast"
)

const (
	streamWindowBytes = 16 << 20 // sent on one stream and not yet read by the peer's application
	creditStepBytes   = 1 << 20
)

// Stream is a striped stream. Its methods behave like those of quic.Stream, except that CancelRead
// also stops flow-control updates, so it must be the last call.
type Stream struct {
	group   *Group
	primary *quic.Stream

	writeDeadline *deadline
	inline        chan frame // to the goroutine that writes to primary
	written       atomic.Int64
	peerRead      atomic.Int64
	peerReady     atomic.Bool // the peer knows this stream, so segments may use subflows
	credited      signal
	finished      chan struct{} // closed by Close
	finish        sync.Once

	readDeadline *deadline
	readable     signal
	creditDue    signal
	cancelled    chan struct{} // closed by CancelRead

	mu sync.Mutex
	in reassembly
}

// Wrap turns a stream of the primary connection into a striped one. Both ends must wrap it.
func (g *Group) Wrap(primary *quic.Stream) *Stream {
	s := &Stream{
		group: g, primary: primary,
		writeDeadline: newDeadline(), inline: make(chan frame), credited: newSignal(), finished: make(chan struct{}),
		readDeadline: newDeadline(), readable: newSignal(), creditDue: newSignal(), cancelled: make(chan struct{}),
		in: reassembly{frames: map[int64]frame{}, length: -1},
	}
	g.mu.Lock()
	g.streams[s.id()] = s
	g.mu.Unlock()
	if g.cfg.Dial == nil {
		s.peerReady.Store(true)
		s.creditDue.notify() // tells the dialling side that the stream was accepted
	}
	go s.readPrimary()
	go func() {
		if s.writePrimary() != nil { // Write reports the cause, from the stream's context
			primary.CancelWrite(0)
		}
	}()
	return s
}

func (s *Stream) id() int64 { return int64(s.primary.StreamID()) }

// Write returns when all of p has been passed to connections.
func (s *Stream) Write(p []byte) (n int, err error) {
	bulk := len(p) >= minStripedBytes
	for part := range slices.Chunk(p, segmentBytes) {
		size := len(part)
		if bulk {
			size = s.group.demand(size)
		}
		for payload := range slices.Chunk(part, size) {
			if err := s.writeSegment(payload, bulk); err != nil {
				return n, err
			}
			s.written.Add(int64(len(payload)))
			n += len(payload)
		}
	}
	return n, nil
}

func (s *Stream) writeSegment(payload []byte, bulk bool) error {
	f := newFrame(header{kind: frameData, stream: s.id(), value: s.written.Load()}, len(payload))
	copy(f.payload(), payload)
	deadline, closed := s.writeDeadline.done(), s.Context().Done()
	for {
		var inline chan<- frame
		switch {
		case broadcast.Closed(s.finished):
			return net.ErrClosed
		case broadcast.Closed(closed):
			return context.Cause(s.Context())
		case broadcast.Closed(deadline):
			return os.ErrDeadlineExceeded
		case f.value+int64(len(payload)) > s.peerRead.Load()+streamWindowBytes:
		case bulk && s.peerReady.Load() && s.group.send(f, deadline, closed):
			return nil
		default:
			inline = s.inline
		}
		select {
		case inline <- f:
			return nil
		case <-s.credited:
		case <-deadline:
		case <-closed:
		}
	}
}

// writePrimary is the only writer of the primary stream, so that a deadline never cuts a frame.
func (s *Stream) writePrimary() error {
	finished := s.finished
	var cancelled <-chan struct{}
	for {
		var f frame
		select {
		case f = <-s.inline:
		case <-s.creditDue:
			f = newFrame(header{kind: frameCredit, value: s.bytesRead()}, 0)
		case <-finished:
			f = newFrame(header{kind: frameFin, value: s.written.Load()}, 0)
			finished, cancelled = nil, s.cancelled
		case <-cancelled:
			return s.primary.Close()
		case <-s.Context().Done():
			return context.Cause(s.Context())
		}
		if err := f.write(s.primary, s.group.status()); err != nil {
			return err
		}
	}
}

// Close ends the sending direction. It must not be called during a Write.
func (s *Stream) Close() error {
	s.finish.Do(func() { close(s.finished) })
	return context.Cause(s.Context())
}

// CancelWrite aborts the sending direction.
func (s *Stream) CancelWrite(code quic.StreamErrorCode) { s.primary.CancelWrite(code) }

// Context ends when nothing more can be sent.
func (s *Stream) Context() context.Context { return s.primary.Context() }

// SetDeadline sets the deadline of both Read and Write.
func (s *Stream) SetDeadline(t time.Time) error {
	s.readDeadline.set(t)
	return s.SetWriteDeadline(t)
}

// SetReadDeadline sets the deadline of Read.
func (s *Stream) SetReadDeadline(t time.Time) error {
	s.readDeadline.set(t)
	return nil
}

// SetWriteDeadline sets the deadline of Write.
func (s *Stream) SetWriteDeadline(t time.Time) error {
	s.writeDeadline.set(t)
	return nil
}
