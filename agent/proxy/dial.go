package proxy

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

const dialTimeout = 5 * time.Second

// dial connects to the backend. An error means that nothing has reached it, so another backend may be tried.
// net.Dialer cannot promise that: it also fails, and drops the app's bytes, if the app accepts and resets at once.
func (b *backend) dial() (*conn, error) {
	to, err := netip.ParseAddrPort(b.address)
	if err != nil {
		return nil, err
	}
	family, address := unix.AF_INET6, unix.Sockaddr(&unix.SockaddrInet6{Port: int(to.Port()), Addr: to.Addr().As16()})
	if to.Addr().Is4() {
		family, address = unix.AF_INET, &unix.SockaddrInet4{Port: int(to.Port()), Addr: to.Addr().As4()}
	}
	fd, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	if err = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NODELAY, 1); err == nil {
		err = unix.Connect(fd, address)
	}
	if err != nil && err != unix.EINPROGRESS {
		return nil, errors.Join(err, unix.Close(fd))
	}
	c := newConn(os.NewFile(uintptr(fd), "app"))
	if err = c.awaitConnect(b.routed, fd); err == nil && localPort(fd) == int(to.Port()) {
		err = unix.ECONNREFUSED // a free port in the ephemeral range can connect to itself
	}
	if err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

func (c *conn) awaitConnect(ctx context.Context, fd int) error {
	events := c.poll(unix.POLLOUT)
	for deadline := time.Now().Add(dialTimeout); events == 0; { // the app's listen queue is full
		if ctx.Err() != nil || time.Now().After(deadline) {
			return os.ErrDeadlineExceeded
		}
		c.writeUntil(time.Now().Add(redialPause))
		_ = c.raw.Write(func(uintptr) bool { // ends with the deadline at the latest
			events = c.poll(unix.POLLOUT)
			return events != 0
		})
		c.writeUntil(time.Time{})
	}
	if events == unix.POLLOUT {
		return nil
	}
	number, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_ERROR)
	switch errno := unix.Errno(number); {
	case err != nil:
		return err
	case errno == unix.ECONNRESET:
		c.broken = errno
	case errno != 0 && errno != unix.EPIPE:
		return errno
	}
	return nil
}

func localPort(fd int) int {
	switch own, _ := unix.Getsockname(fd); own := own.(type) {
	case *unix.SockaddrInet4:
		return own.Port
	case *unix.SockaddrInet6:
		return own.Port
	}
	return 0
}
