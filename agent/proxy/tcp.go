package proxy

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
)

// forwardTCP connects a client to a backend. If none can be reached, the client's connection is closed.
func forwardTCP(p *pool, client net.Conn, header bool) {
	defer client.Close()
	var server net.Conn
	b, err := p.use(context.Background(), func(b *backend) (err error) {
		server, err = b.dial(context.Background())
		return err
	})
	if err != nil {
		return
	}
	defer p.release(b)
	defer server.Close()
	if header {
		if _, err := io.WriteString(server, proxyHeader(client)); err != nil {
			return
		}
	}
	Splice(client, server)
}

// proxyHeader returns the PROXY protocol (version 1) line for a client's connection.
func proxyHeader(client net.Conn) string {
	plain := func(a net.Addr) netip.AddrPort {
		at := a.(*net.TCPAddr).AddrPort()
		return netip.AddrPortFrom(at.Addr().Unmap().WithZone(""), at.Port())
	}
	from, to, family := plain(client.RemoteAddr()), plain(client.LocalAddr()), "TCP6"
	if from.Addr().Is4() {
		family = "TCP4"
	}
	return fmt.Sprintf("PROXY %s %s %s %d %d\r\n", family, from.Addr(), to.Addr(), from.Port(), to.Port())
}

// Splice copies between two TCP connections until both directions have ended. A half-close is passed on.
func Splice(a, b net.Conn) {
	pass := func(to, from net.Conn) {
		if _, err := io.Copy(to, from); err == nil && to.(*net.TCPConn).CloseWrite() == nil {
			return
		}
		// One side has failed, so end the other direction too.
		_ = to.Close()
		_ = from.Close()
	}
	var back sync.WaitGroup
	back.Go(func() { pass(a, b) })
	pass(b, a)
	back.Wait()
}
