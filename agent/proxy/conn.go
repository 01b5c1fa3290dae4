package proxy

import (
	"errors"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/host/rawsock"
)

const (
	readBufferBytes = 64 << 10
	// lingerTimeout is how long one side may take to receive the last bytes of a side that has gone.
	lingerTimeout = 2 * time.Second
	lingerPoll    = 5 * time.Millisecond
)

var readBuffers = sync.Pool{New: func() any { return new([readBufferBytes]byte) }}

// conn is a TCP connection for one reader and one writer. It holds a buffer only while it has unread bytes.
//
// The kernel reports a reset once, to a read or a write. After a write has got it, reads see an ordinary end of
// stream, which would make truncated data look complete. conn reports the reset to the reader too.
type conn struct {
	socket socket
	raw    syscall.RawConn

	buffer  *[readBufferBytes]byte
	unread  []byte
	readErr error
	tryRead func(fd uintptr) bool // readOnce, allocated once
	resets  atomic.Bool           // see resetOnClose

	mu     sync.Mutex // held during system calls, which do not block
	broken error
}

// socket is a *net.TCPConn, or an *os.File of a TCP socket.
type socket interface {
	syscall.Conn
	SetReadDeadline(time.Time) error
	SetWriteDeadline(time.Time) error
	Close() error
}

func newConn(s socket) *conn {
	raw, _ := s.SyscallConn() // fails only for nil
	c := &conn{socket: s, raw: raw}
	c.tryRead = c.readOnce
	return c
}

// transfer calls read(2) or write(2).
func (c *conn) transfer(call func(int, []byte) (int, error), fd uintptr, b []byte) (n int, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for err = unix.EINTR; err == unix.EINTR; {
		n, err = call(int(fd), b)
	}
	switch {
	case err == nil && n == 0:
		if err = c.broken; err == nil {
			err = io.EOF
		}
	case err != nil && err != unix.EAGAIN && err != unix.EPIPE: // EPIPE: the peer had ended its stream first
		c.broken = err
	}
	return max(n, 0), err
}

// peek returns the unread bytes, and waits for some if there are none. They are valid until consume.
func (c *conn) peek() ([]byte, error) {
	if len(c.unread) > 0 {
		return c.unread, nil
	}
	threads.noteRead()
	if err := c.raw.Read(c.tryRead); err != nil {
		return nil, err
	}
	return c.unread, c.readErr
}

func (c *conn) readOnce(fd uintptr) (done bool) {
	buffer := readBuffers.Get().(*[readBufferBytes]byte)
	var n int
	if n, c.readErr = c.transfer(rawsock.Read, fd, buffer[:]); n > 0 {
		c.buffer, c.unread = buffer, buffer[:n]
	} else {
		readBuffers.Put(buffer)
	}
	return c.readErr != unix.EAGAIN
}

func (c *conn) consume(n int) {
	if c.unread = c.unread[n:]; len(c.unread) == 0 && c.buffer != nil {
		readBuffers.Put(c.buffer)
		c.buffer, c.unread = nil, nil
	}
}

// Read implements io.Reader.
func (c *conn) Read(b []byte) (int, error) {
	unread, err := c.peek()
	n := copy(b, unread)
	c.consume(n)
	return n, err
}

// Write implements io.Writer.
func (c *conn) Write(b []byte) (written int, err error) {
	waitErr := c.raw.Write(func(fd uintptr) bool {
		for err = nil; written < len(b) && err == nil; {
			var n int
			n, err = c.transfer(rawsock.Write, fd, b[written:])
			written += n
		}
		return err != unix.EAGAIN
	})
	if waitErr != nil {
		return written, waitErr
	}
	return written, err
}

// poll returns the events of poll(2) that are pending. POLLHUP and POLLERR need not be asked for.
func (c *conn) poll(events int16) (pending int16) {
	pending = unix.POLLHUP // if the connection is closed
	_ = c.raw.Control(func(fd uintptr) { pending = rawsock.Pending(int(fd), events) })
	return pending
}

// quiet reports whether the peer has neither sent anything nor closed.
func (c *conn) quiet() bool { return len(c.unread) == 0 && c.poll(unix.POLLIN) == 0 }

// gone reports whether nothing more can be sent or received, as after a reset.
func (c *conn) gone() bool { return c.poll(0) != 0 }

// The methods below fail only if the connection is closed or broken, which its reader notices.

func (c *conn) readUntil(t time.Time)  { _ = c.socket.SetReadDeadline(t) }
func (c *conn) writeUntil(t time.Time) { _ = c.socket.SetWriteDeadline(t) }
func (c *conn) close()                 { _ = c.socket.Close() }

// resetOnClose makes the kernel reset the connection when it is closed, even by the death of this process.
// Where only its end delimits a stream, a truncated one would otherwise look complete. closeWrite undoes it.
func (c *conn) resetOnClose(on bool) {
	var linger unix.Linger
	if c.resets.Swap(on) == on {
		return
	} else if on {
		linger.Onoff = 1
	}
	_ = c.raw.Control(func(fd uintptr) { _ = unix.SetsockoptLinger(int(fd), unix.SOL_SOCKET, unix.SO_LINGER, &linger) })
}

func (c *conn) closeWrite() {
	c.resetOnClose(false)
	_ = c.raw.Control(func(fd uintptr) { _ = unix.Shutdown(int(fd), unix.SHUT_WR) })
}

// end ends the stream as another one has ended: with a half-close after io.EOF, and otherwise with a reset.
func (c *conn) end(how error) {
	if how == io.EOF {
		c.closeWrite()
	} else {
		c.reset()
	}
}

// reset aborts the connection. A reset discards what is still to be sent, so it waits while the peer takes that.
func (c *conn) reset() {
	for left, since := c.unsent(), time.Now(); left > 0 && !c.gone() && time.Since(since) < lingerTimeout; {
		time.Sleep(lingerPoll)
		if now := c.unsent(); now < left {
			left, since = now, time.Now()
		}
	}
	c.resetOnClose(true)
	c.close()
}

func isTimeout(err error) bool { return errors.Is(err, os.ErrDeadlineExceeded) }

func (c *conn) unsent() (bytes int) {
	_ = c.raw.Control(func(fd uintptr) { bytes, _ = unix.IoctlGetInt(int(fd), unix.SIOCOUTQ) })
	return bytes
}

// discard reads until the stream ends, and returns how it did.
func (c *conn) discard() error {
	for {
		unread, err := c.peek()
		if err != nil {
			return err
		}
		c.consume(len(unread))
	}
}

// linger ends the stream, and reads for a while: closing with unread bytes would reset the connection
// before the peer has the last response.
func (c *conn) linger() {
	c.closeWrite()
	c.readUntil(time.Now().Add(lingerTimeout))
	_ = c.discard() // however it ends, the caller closes the connection
}
