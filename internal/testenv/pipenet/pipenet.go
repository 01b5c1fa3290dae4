// Package pipenet connects listeners and dialers by in-memory pipes. Only tests import it.
//
// Unlike loopback TCP it works on virtual time (package bubble), and no other test or process
// can take the address of a stopped server.
package pipenet

import (
	"context"
	"fmt"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
)

// Network connects its listeners. The zero value is an empty network.
type Network struct {
	mu        sync.Mutex
	listeners map[string]*Listener
}

// Listen returns the listener of a node at addr, in place of any earlier one. An empty addr picks an unused address.
func (n *Network) Listen(name, addr string) *Listener {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.listeners == nil {
		n.listeners = map[string]*Listener{}
	}
	if addr == "" {
		addr = fmt.Sprintf("host%d.test:7471", len(n.listeners)+1)
	}
	l := &Listener{network: n, id: raft.ServerID(name), addr: address(addr), incoming: make(chan net.Conn), closed: make(chan struct{})}
	n.listeners[addr] = l
	return l
}

type address string

func (address) Network() string  { return "memory" }
func (a address) String() string { return string(a) }

// Listener is a net.Listener and a raftnode.Layer.
type Listener struct {
	network  *Network
	id       raft.ServerID
	addr     address
	incoming chan net.Conn
	closed   chan struct{}
	closing  sync.Once
}

// Addr implements net.Listener.
func (l *Listener) Addr() net.Addr { return l.addr }

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.incoming:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. Accepted connections stay open.
func (l *Listener) Close() error {
	l.closing.Do(func() { close(l.closed) })
	return nil
}

// Connect waits until the listener has accepted conn.
func (l *Listener) Connect(ctx context.Context, conn net.Conn) error {
	select {
	case l.incoming <- conn:
		return nil
	case <-l.closed:
		return fmt.Errorf("dial %s: %w", l.addr, syscall.ECONNREFUSED)
	case <-ctx.Done():
		return fmt.Errorf("dial %s: %w", l.addr, context.Cause(ctx))
	}
}

func (n *Network) listenerAt(addr string) *Listener {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.listeners[addr]
}

// DialContext has the signature of net.Dialer.DialContext.
func (n *Network) DialContext(ctx context.Context, _, addr string) (net.Conn, error) {
	peer := n.listenerAt(addr)
	if peer == nil {
		return nil, fmt.Errorf("dial %s: no such host", addr)
	}
	near, far := net.Pipe()
	if err := peer.Connect(ctx, far); err != nil {
		return nil, err
	}
	return near, nil
}

// DialServer implements raftnode.Layer.
func (l *Listener) DialServer(id raft.ServerID, addr raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	if peer := l.network.listenerAt(string(addr)); peer != nil && peer.id != id {
		return nil, fmt.Errorf("dial %s: reached %s instead of %s", addr, peer.id, id)
	}
	ctx, cancel := context.WithTimeoutCause(context.Background(), timeout, os.ErrDeadlineExceeded)
	defer cancel()
	return l.network.DialContext(ctx, "", string(addr))
}
