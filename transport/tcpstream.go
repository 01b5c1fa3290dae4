package transport

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/quic-go/quic-go"
)

const (
	// tcpBatchBytes is how much one system call reads or writes. crypto/tls alone would make one for every 16 KiB.
	tcpBatchBytes = 64 << 10
	// tcpUnsentBytes bounds the unsent bytes in the kernel, so that a Write's progress is the network's.
	tcpUnsentBytes = 128 << 10
)

// errTruncated distinguishes a process that died from one that closed the stream.
var errTruncated = errors.New("the TCP connection ended without a TLS close")

var tcpBatches = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, tcpBatchBytes+1024) }}

// tcpSocket is the TCP connection below TLS.
type tcpSocket struct {
	net.Conn
	in io.Reader

	mu    sync.Mutex    // a Read may make TLS write an alert or a key update
	batch *bufio.Writer // nil outside tcpStream.Write
}

// newTCPSocket wraps raw. Only dialled connections get a read buffer: a cache may hold many idle accepted ones.
func newTCPSocket(raw net.Conn, dialled bool) *tcpSocket {
	s := &tcpSocket{Conn: raw, in: raw}
	if dialled {
		s.in = bufio.NewReaderSize(raw, tcpBatchBytes)
	}
	return s
}

func (s *tcpSocket) beginHandshake() error {
	return errors.Join(limitUnsent(s.Conn), s.SetDeadline(time.Now().Add(handshakeIdleTimeout)))
}

func (s *tcpSocket) Read(p []byte) (int, error) {
	n, err := s.in.Read(p)
	if errors.Is(err, io.EOF) {
		err = errTruncated
	}
	return n, err
}

func (s *tcpSocket) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.batch != nil {
		return s.batch.Write(p)
	}
	return s.Conn.Write(p)
}

// batched sends everything that write produces in one system call.
func (s *tcpSocket) batched(write func() error) error {
	batch := tcpBatches.Get().(*bufio.Writer)
	defer tcpBatches.Put(batch)
	batch.Reset(s.Conn)
	defer batch.Reset(nil)
	s.mu.Lock()
	s.batch = batch
	s.mu.Unlock()
	err := write()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.batch = nil
	if err != nil {
		return err
	}
	return batch.Flush()
}

// tcpStream is a byteStream over TLS. Unlike a QUIC stream it is unusable after a failed Write, even one that
// only timed out, and cancelling either direction ends both.
type tcpStream struct {
	*tls.Conn
	socket *tcpSocket
	ctx    context.Context
	cancel context.CancelCauseFunc
}

// newTCPStream returns a stream that ends with l.
func newTCPStream(conn *tls.Conn, socket *tcpSocket, l *link) *tcpStream {
	s := &tcpStream{Conn: conn, socket: socket}
	s.ctx, s.cancel = context.WithCancelCause(l.quic.Context())
	context.AfterFunc(s.ctx, func() { _ = socket.Close() }) // blocked calls return the context's cause
	return s
}

func (s *tcpStream) Read(p []byte) (int, error) {
	n, err := s.Conn.Read(p)
	return n, s.explain(err)
}

func (s *tcpStream) Write(p []byte) (n int, err error) {
	for piece := range slices.Chunk(p, tcpBatchBytes) {
		err := s.socket.batched(func() error {
			_, err := s.Conn.Write(piece)
			return err
		})
		if err != nil {
			err = s.explain(err)
			s.cancel(err)
			return n, err
		}
		n += len(piece)
	}
	return n, nil
}

// explain replaces the error of a closed socket by the reason for closing it.
func (s *tcpStream) explain(err error) error {
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, os.ErrDeadlineExceeded) && s.ctx.Err() != nil {
		return context.Cause(s.ctx)
	}
	return err
}

// Close ends the sending direction, as for a QUIC stream.
func (s *tcpStream) Close() error {
	if s.ctx.Err() == nil {
		if err := s.CloseWrite(); err != nil {
			s.cancel(err)
		}
	}
	return context.Cause(s.ctx)
}

func (s *tcpStream) CancelRead(quic.StreamErrorCode)  { s.cancel(net.ErrClosed) }
func (s *tcpStream) CancelWrite(quic.StreamErrorCode) { s.cancel(net.ErrClosed) }
func (s *tcpStream) Context() context.Context         { return s.ctx }

// newTCPConn is newConn for a stream over TCP.
func newTCPConn(stream *tcpStream, l *link, dialled bool, counter *counters) *Conn {
	counter.streams.Add(1)
	return &Conn{stream: stream, link: l, kind: KindBlob, dialled: dialled, counter: counter, bytes: &counter.tcp}
}
