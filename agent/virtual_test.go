package agent

import (
	"context"
	"fmt"
	"net"
	"sync"
	"syscall"
	"testing"

	"github.com/starlingdeploy/starling/internal/bubble"
)

// onVirtualTime runs a test in a region whose nodes are connected by pipes, so that rates and timeouts do not depend on
// the host's load. Its releases must not start processes. Do not make the test parallel: under the race detector
// it would limit the other tests to one thread.
func onVirtualTime(t *testing.T, test func(t *testing.T, r *region)) {
	t.Helper()
	bubble.Test(t, func(t *testing.T) {
		r := newRegion(t)
		r.pipes = &pipeNetwork{listeners: map[string]*pipeListener{}}
		test(t, r)
	})
}

// pipeNetwork replaces loopback TCP on virtual time.
type pipeNetwork struct {
	mu        sync.Mutex
	listeners map[string]*pipeListener // by address
}

func (n *pipeNetwork) listen() net.Listener {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := &pipeListener{
		addr:  &net.UnixAddr{Net: "pipe", Name: fmt.Sprint("pipe-", len(n.listeners))},
		conns: make(chan net.Conn), closed: make(chan struct{}),
	}
	n.listeners[l.addr.String()] = l
	return l
}

func (n *pipeNetwork) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	n.mu.Lock()
	l := n.listeners[addr]
	n.mu.Unlock()
	near, far := net.Pipe()
	select {
	case l.conns <- far:
		return near, nil
	case <-l.closed:
		return nil, syscall.ECONNREFUSED
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

type pipeListener struct {
	addr   net.Addr
	conns  chan net.Conn
	closed chan struct{}
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	close(l.closed)
	return nil
}

func (l *pipeListener) Addr() net.Addr { return l.addr }
