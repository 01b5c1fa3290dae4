package sockets

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"testing"
)

func TestReceivers(t *testing.T) {
	l := func(at string, v6 bool, inode uint64) Listener {
		return Listener{netip.MustParseAddrPort(at), v6, inode, 0, 0, false}
	}
	all := []Listener{l("127.0.0.1:80", false, 1), l("0.0.0.0:80", false, 2), l("[::]:80", true, 3), l("[::1]:80", true, 4), l("127.0.0.1:80", true, 5)}
	for _, c := range []struct {
		to    string
		among []Listener
		want  []uint64
	}{
		{"127.0.0.1", all, []uint64{1, 5}},
		{"::ffff:127.0.0.1", all, []uint64{1, 5}},
		{"127.0.0.2", all, []uint64{2}},
		{"::1", all, []uint64{4}},
		{"fe80::1%lo", all, []uint64{3}},
		{"127.0.0.2", all[2:4], []uint64{3}},
		{"fe80::1", all[:2], nil},
		{"127.0.0.2", all[3:], nil},
	} {
		var got []uint64
		for _, l := range Receivers(c.among, netip.MustParseAddr(c.to)) {
			got = append(got, l.Inode)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", c.to, got, c.want)
		}
	}
}

// Both ways to ask for listeners tell the same.
func TestListeners(t *testing.T) {
	t.Parallel()
	for _, at := range []string{"127.0.0.1:0", "[::1]:0", ":0"} {
		ln, err := net.Listen("tcp", at)
		if err != nil {
			t.Fatal(err)
		}
		defer ln.Close()
		addr := ln.Addr().(*net.TCPAddr).AddrPort()
		for name, list := range map[string]func(uint16) ([]Listener, error){"sock_diag": func(port uint16) ([]Listener, error) { return Query(1<<tcpListen, port, 0) }, "proc": readListeners} {
			got, err := list(addr.Port())
			if err != nil || len(got) != 1 || got[0].At != addr || got[0].V6 != addr.Addr().Is6() || got[0].UID != os.Getuid() {
				t.Errorf("%s of %s: %+v, %v", name, addr, got, err)
				continue
			}
			if path, _ := Find([]int{os.Getpid()}, got[0].Inode); path == "" {
				t.Errorf("%s of %s: this process does not hold inode %d", name, addr, got[0].Inode)
			}
		}
	}
	if all, err := Listeners(0); err != nil || len(all) < 3 {
		t.Errorf("all: %d, %v", len(all), err)
	}
}

func TestQueuedConnectionKeepsAProcessBusy(t *testing.T) {
	ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	ports := []uint16{uint16(ln.Addr().(*net.TCPAddr).Port)}
	if busy, err := Busy([]int{os.Getpid()}, ports); err != nil || busy {
		t.Error("a listener alone counts as a connection")
	}
	conn, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(errors.Join(err, ln.Close()))
	}
	if busy, err := Busy([]int{os.Getpid()}, ports); err != nil || !busy {
		t.Error("a connection that is not accepted yet is overlooked")
	}
	if err := errors.Join(conn.Close(), ln.Close()); err != nil {
		t.Error(err)
	}
}
