package agent

import (
	"net"
	"net/netip"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
)

// sharedDoor listens as a release does, on a port of loopback; 0: on any.
func sharedDoor(t *testing.T, port uint16) door {
	t.Helper()
	ok := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	ok(err)
	d := door{at: netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), port), fd: fd, sockets: 1}
	t.Cleanup(func() { closeDoors([]door{d}) })
	ok(unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEPORT, 1))
	ok(unix.Bind(fd, d.sockaddr()))
	ok(unix.Listen(fd, 8))
	name, err := unix.Getsockname(fd)
	ok(err)
	d.at = netip.AddrPortFrom(d.at.Addr(), uint16(name.(*unix.SockaddrInet4).Port))
	return d
}

// A child between fork and exec has copies of the agent's sockets, which therefore close late.
func TestAPorchNeverGetsInFrontOfItsRelease(t *testing.T) {
	t.Parallel()
	before := sharedDoor(t, 0)
	first, err := before.hall()
	if err != nil {
		t.Fatal(err)
	}
	inChild, err := unix.FcntlInt(uintptr(first.fd), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.Shutdown(before.fd, unix.SHUT_RD); err != nil {
		t.Fatal(err)
	}
	next := sharedDoor(t, before.at.Port())
	if _, err := next.hall(); err == nil {
		t.Fatal("a porch opens while a socket that is about to close is in front of the release's")
	}
	(&porch{halls: []hall{first}}).close()
	second, err := next.hall()
	if err != nil {
		t.Fatal(err)
	}
	defer (&porch{halls: []hall{second}}).close()
	closeDoors([]door{{fd: inChild}})

	c, err := net.Dial("tcp", next.reach())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	testapp.Eventually(t, porchFor, "the connection comes to the release", func() bool {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(next.fd), Events: unix.POLLIN}}, 0)
		return err == nil && n == 1
	})
}
