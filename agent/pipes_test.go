package agent

import (
	"context"
	"net"
	"sync"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// wires connects nodes by pipes, so that they can live on virtual time.
type wires struct {
	mu    sync.Mutex
	nodes map[string]*wiredNode // by address, which is the name
}

// wiredNode is a node's end of all wires.
type wiredNode struct {
	w     *wires
	id    starling.Identity
	kinds map[byte]chan testConn

	mu    sync.Mutex
	down  bool // nobody reaches it
	conns map[net.Conn]bool
}

func (w *wires) node(n starling.Node) *wiredNode {
	w.mu.Lock()
	defer w.mu.Unlock()
	e := &wiredNode{w: w, id: identityOf(n), conns: map[net.Conn]bool{}, kinds: map[byte]chan testConn{testBlob: make(chan testConn), testSwarm: make(chan testConn)}}
	if w.nodes == nil {
		w.nodes = map[string]*wiredNode{}
	}
	w.nodes[n.Name] = e
	return e
}

// dial reaches the node whose name is addr.
func (e *wiredNode) dial(ctx context.Context, kind byte, addr string) (net.Conn, starling.Identity, error) {
	e.w.mu.Lock()
	to := e.w.nodes[addr]
	e.w.mu.Unlock()
	if to == nil || !to.reachable() {
		return nil, starling.Identity{}, starling.ErrUnavailable
	}
	near, far := net.Pipe()
	select {
	case to.kinds[kind] <- testConn{to.track(far), e.id}:
		return e.track(near), to.id, nil
	case <-ctx.Done():
		return nil, starling.Identity{}, ctx.Err()
	}
}

func (e *wiredNode) dialBlob(ctx context.Context, addr string) (net.Conn, error) {
	c, _, err := e.dial(ctx, testBlob, addr)
	return c, err
}

func (e *wiredNode) dialSwarm(ctx context.Context, addr string) (net.Conn, starling.Identity, error) {
	return e.dial(ctx, testSwarm, addr)
}

func (e *wiredNode) accept(kind byte) Accept {
	return func(ctx context.Context) (net.Conn, starling.Identity, error) {
		select {
		case c := <-e.kinds[kind]:
			return c.Conn, c.from, nil
		case <-ctx.Done():
			return nil, starling.Identity{}, ctx.Err()
		}
	}
}

func (e *wiredNode) track(c net.Conn) net.Conn {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.conns[c] = true
	return c
}

func (e *wiredNode) reachable() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return !e.down
}

// cut breaks all of the node's streams; down: and nobody reaches it from now on.
func (e *wiredNode) cut(down bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.down = down
	for c := range e.conns {
		c.Close()
	}
	clear(e.conns)
}
