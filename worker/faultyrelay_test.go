package worker

import (
	"io"
	"net"
	"sync"
	"testing"
)

// linkFault handles a client's connection to a relay.
type linkFault func(client *net.TCPConn, upstream string)

func resetLink(client *net.TCPConn, _ string) { _ = client.SetLinger(0) }
func stallLink(client *net.TCPConn, _ string) { _, _ = io.Copy(io.Discard, client) }

// cutLink forwards n bytes of the server's, and then EOF.
func cutLink(n int64) linkFault {
	return func(client *net.TCPConn, upstream string) {
		server, err := net.Dial("tcp", upstream)
		if err != nil {
			return // the client reports it
		}
		var sending sync.WaitGroup
		sending.Go(func() {
			_, _ = io.Copy(server, client)
			_ = server.Close()
		})
		_, _ = io.CopyN(client, server, n)
		_ = client.CloseWrite()
		sending.Wait()
	}
}

// serveTCP handles connections on loopback until the test ends, and returns the address.
func serveTCP(t *testing.T, handle func(*net.TCPConn)) string {
	t.Helper()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	t.Cleanup(func() {
		_ = l.Close()
		all.Wait()
	})
	all.Go(func() {
		for {
			conn, err := l.AcceptTCP()
			if err != nil {
				return
			}
			all.Go(func() {
				handle(conn)
				_ = conn.Close()
			})
		}
	})
	return l.Addr().String()
}

// faultyRelay forwards connections to upstream, and applies a fault to those that arrive while down is true.
func faultyRelay(t *testing.T, upstream string, fault linkFault, down func() bool) string {
	t.Helper()
	return serveTCP(t, func(client *net.TCPConn) {
		if down() {
			fault(client, upstream)
		} else {
			cutLink(1<<40)(client, upstream)
		}
	})
}
