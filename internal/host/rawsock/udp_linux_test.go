package rawsock

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"syscall"
	"testing"
	"time"

	"golang.org/x/net/ipv4"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func listenUDP(t *testing.T, ip string) (*UDP, *net.UDPAddr) {
	t.Helper()
	conn, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.ParseIP(ip)})
	check(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	check(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	u, err := NewUDP(conn)
	check(t, err)
	return u, &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1), Port: conn.LocalAddr().(*net.UDPAddr).Port}
}

func messages() []ipv4.Message {
	return []ipv4.Message{{Buffers: [][]byte{make([]byte, 100)}}, {Buffers: [][]byte{make([]byte, 100)}}}
}

func TestUDPExchangesWithPackageNet(t *testing.T) {
	for _, ip := range []string{"127.0.0.1", ""} { // the wildcard makes a dual-stack socket
		u, addr := listenUDP(t, ip)
		for range 3 {
			peer, peerAddr := listenUDP(t, "127.0.0.1")
			_, _, err := u.WriteMsgUDP([]byte(peerAddr.String()), nil, peerAddr)
			check(t, err)
			buf := make([]byte, 100)
			n, err := peer.conn.Read(buf)
			check(t, err)
			_, err = peer.conn.WriteToUDP(buf[:n], addr)
			check(t, err)
		}
		for received := 0; received < 3; {
			ms := messages()
			n, err := u.ReadBatch(ms, 0)
			check(t, err)
			for _, m := range ms[:n] {
				if sender := string(m.Buffers[0][:m.N]); sender != m.Addr.String() {
					t.Errorf("a datagram of %s came from %s", sender, m.Addr)
				}
			}
			received += n
		}
	}
}

func TestUDPErrorsKeepTheirTypes(t *testing.T) {
	u, addr := listenUDP(t, "127.0.0.1")
	_, _, err := u.WriteMsgUDP(make([]byte, 70_000), nil, addr)
	if call, ok := errors.AsType[*os.SyscallError](err); !ok || call.Syscall != "sendmsg" || !errors.Is(err, syscall.EMSGSIZE) {
		t.Errorf("oversized datagram: %v", err)
	}
	check(t, u.conn.SetReadDeadline(time.Now().Add(time.Millisecond)))
	if _, err := u.ReadBatch(messages(), 0); !os.IsTimeout(err) {
		t.Errorf("after the deadline: %v", err)
	}
	check(t, u.conn.Close())
	if _, err := u.ReadBatch(messages(), 0); !errors.Is(err, net.ErrClosed) {
		t.Errorf("after Close: %v", err)
	}
}

func TestIPv6AddressNeedsAnIPv6Socket(t *testing.T) {
	addr := netip.MustParseAddrPort("[2001:db8::1]:7471")
	if s, ok := encode(addr, true); !ok || s.decode().AddrPort() != addr {
		t.Errorf("got %v, %t", s.decode(), ok)
	}
	if _, ok := encode(addr, false); ok {
		t.Error("encoded for an IPv4 socket")
	}
}
