// Package memnet carries Raft's streams in memory. Only tests import it.
//
// Unlike loopback TCP it works on virtual time (package bubble), and no other test or process
// can take the address of a stopped server.
package memnet

import (
	"fmt"
	"net"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Network connects the layers that listen on it. The zero value is an empty network.
type Network struct {
	mu     sync.Mutex
	layers map[string]*Layer
}

// Listen returns the layer of a server at addr, in place of any earlier one. An empty addr picks an unused address.
func (n *Network) Listen(name, addr string) *Layer {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.layers == nil {
		n.layers = map[string]*Layer{}
	}
	if addr == "" {
		addr = fmt.Sprintf("host%d.test:7471", len(n.layers)+1)
	}
	l := &Layer{network: n, id: raft.ServerID(name), addr: address(addr), incoming: make(chan net.Conn), closed: make(chan struct{})}
	n.layers[addr] = l
	return l
}

type address string

func (address) Network() string  { return "memory" }
func (a address) String() string { return string(a) }

// Layer is a raftnode.Layer.
type Layer struct {
	network  *Network
	id       raft.ServerID
	addr     address
	incoming chan net.Conn
	closed   chan struct{}
	closing  sync.Once
}

// Addr implements net.Listener.
func (l *Layer) Addr() net.Addr { return l.addr }

// Accept implements net.Listener.
func (l *Layer) Accept() (net.Conn, error) {
	select {
	case conn := <-l.incoming:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. Accepted connections stay open.
func (l *Layer) Close() error {
	l.closing.Do(func() { close(l.closed) })
	return nil
}

// DialServer implements raftnode.Layer.
func (l *Layer) DialServer(id raft.ServerID, addr raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	l.network.mu.Lock()
	peer := l.network.layers[string(addr)]
	l.network.mu.Unlock()
	if peer == nil {
		return nil, fmt.Errorf("dial %s: no such host", addr)
	}
	if peer.id != id {
		return nil, fmt.Errorf("dial %s: reached %s instead of %s", addr, peer.id, id)
	}
	near, far := net.Pipe()
	select {
	case peer.incoming <- far:
		return near, nil
	case <-peer.closed:
		return nil, fmt.Errorf("dial %s: connection refused", addr)
	case <-time.After(timeout):
		return nil, fmt.Errorf("dial %s: %w", addr, os.ErrDeadlineExceeded)
	}
}
