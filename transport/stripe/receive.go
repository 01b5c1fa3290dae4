package stripe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"github.com/quic-go/quic-go"

	"github.com/starlingdeploy/starling/internal/base/broadcast"
)

// frameCostBytes is the memory that a stored frame takes besides its buffer.
const frameCostBytes = 96

var errMemory = errors.New("too much received data is waiting to be read")

// reassembly puts a stream's segments back in order.
type reassembly struct {
	frames map[int64]frame // by offset
	next   int64           // offset of the frame being read
	read   int64           // bytes passed to the application
	length int64           // of the whole stream; -1 until it is known
	err    error
}

func (f frame) cost() int64 { return int64(cap(f.buf)) + frameCostBytes }

// Read implements io.Reader.
func (s *Stream) Read(p []byte) (int, error) {
	for {
		deadline := s.readDeadline.done()
		if broadcast.Closed(deadline) {
			return 0, os.ErrDeadlineExceeded
		}
		if n, err := s.take(p); n > 0 || err != nil || len(p) == 0 {
			return n, err
		}
		select {
		case <-s.readable:
		case <-deadline:
		case <-s.group.ctx.Done():
		}
	}
}

// take copies the data that has arrived in order, without waiting.
func (s *Stream) take(p []byte) (n int, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	in := &s.in
	step := in.read / creditStepBytes
	for f, ok := in.frames[in.next]; ok && n < len(p); f, ok = in.frames[in.next] {
		rest := f.payload()[in.read-in.next:]
		copied := copy(p[n:], rest)
		n += copied
		in.read += int64(copied)
		if copied == len(rest) {
			s.discard(f)
			in.next = in.read
		}
	}
	if in.read/creditStepBytes > step {
		s.creditDue.notify()
	}
	switch {
	case n > 0:
		return n, nil
	case in.read == in.length:
		return 0, io.EOF
	}
	return 0, cmp.Or(in.err, context.Cause(s.group.ctx))
}

func (s *Stream) bytesRead() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.in.read
}

// discard frees a stored frame. The caller holds mu.
func (s *Stream) discard(f frame) {
	delete(s.in.frames, f.value)
	s.group.cfg.Pool.release(f.cost())
	f.release()
}

// deliver stores a segment. It never waits, so a stream that is not read does not block a subflow.
func (s *Stream) deliver(f frame) {
	s.mu.Lock()
	defer s.mu.Unlock()
	in := &s.in
	switch _, duplicate := in.frames[f.value]; {
	case in.err != nil:
	case duplicate || f.value < in.read || f.value+int64(len(f.payload())) > in.read+streamWindowBytes:
		s.failRead(fmt.Errorf("%w: unexpected segment at offset %d", errProtocol, f.value), 0)
	case !s.group.cfg.Pool.reserve(f.cost(), len(in.frames) < reservedFrames):
		s.failRead(errMemory, s.group.cfg.BusyCode)
	default:
		in.frames[f.value] = f
		if f.value == in.next {
			s.readable.notify()
		}
	}
}

// failRead ends the receiving direction and frees its data. The caller holds mu.
func (s *Stream) failRead(err error, code quic.StreamErrorCode) {
	s.in.err = cmp.Or(s.in.err, err)
	for _, f := range s.in.frames {
		s.discard(f)
	}
	s.primary.CancelRead(code)
	s.readable.notify()
}

// CancelRead discards unread data and tells the peer to stop sending.
func (s *Stream) CancelRead(code quic.StreamErrorCode) {
	s.group.mu.Lock()
	delete(s.group.streams, s.id())
	s.group.mu.Unlock()
	s.readDeadline.set(time.Time{})
	s.writeDeadline.set(time.Time{})
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failRead(net.ErrClosed, code)
	if !broadcast.Closed(s.cancelled) {
		close(s.cancelled)
	}
}

func (s *Stream) readPrimary() {
	var err error
	for err == nil {
		err = s.readPrimaryFrame()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case err != io.EOF:
		s.failRead(err, 0)
	case s.in.length < 0:
		s.failRead(io.ErrUnexpectedEOF, 0)
	}
}

func (s *Stream) readPrimaryFrame() error {
	f, err := readFrame(s.primary)
	if err != nil {
		return err
	}
	s.peerReady.Store(true)
	s.group.received(f.header)
	switch f.kind {
	case frameData:
		s.deliver(f)
	case frameCredit:
		s.peerRead.Store(f.value)
		s.credited.notify()
	case frameFin:
		s.mu.Lock()
		s.in.length = f.value
		s.mu.Unlock()
		s.readable.notify()
	default:
		return fmt.Errorf("%w: type %d on the primary connection", errProtocol, f.kind)
	}
	return nil
}
