package servertest

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv/pipenet"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Wire is a network of control endpoints in memory. Who dials is what the server sees.
type Wire struct {
	mu        sync.Mutex
	network   pipenet.Network
	endpoints map[string]*endpoint
}

type endpoint struct {
	*pipenet.Listener
	down bool
	mute atomic.Bool
	srv  *http.Server
}

type identified struct {
	net.Conn
	id starling.Identity
	at *endpoint
}

// Write implements net.Conn. What a mute server says is lost.
func (c *identified) Write(b []byte) (int, error) {
	if c.at.mute.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func NewWire() *Wire { return &Wire{endpoints: map[string]*endpoint{}} }

// Serve answers at addr until the test ends.
func (w *Wire) Serve(t testing.TB, addr string, h http.Handler) {
	e := &endpoint{Listener: w.network.Listen("", addr)}
	w.mu.Lock()
	w.endpoints[addr] = e
	w.mu.Unlock()
	srv := &http.Server{Handler: h, ConnContext: func(ctx context.Context, c net.Conn) context.Context {
		return starling.WithIdentity(ctx, c.(*identified).id)
	}}
	e.srv = srv
	done := make(chan struct{})
	go func() { defer close(done); _ = srv.Serve(e) }()
	t.Cleanup(func() {
		_ = srv.Close()
		<-done
	})
}

// Cut makes an endpoint unreachable for good, open connections included.
func (w *Wire) Cut(addr string) {
	w.mu.Lock()
	e := w.endpoints[addr]
	e.down = true
	w.mu.Unlock()
	_ = e.srv.Close()
}

// Hang makes an endpoint accept whatever comes and never answer.
func (w *Wire) Hang(addr string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.endpoints[addr].mute.Store(true)
}

// Dialer returns DialControl for a node.
func (w *Wire) Dialer(id starling.Identity) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		w.mu.Lock()
		e := w.endpoints[addr]
		down := e == nil || e.down
		w.mu.Unlock()
		if down {
			return nil, fmt.Errorf("dial %s: refused", addr)
		}
		near, far := net.Pipe()
		if e.Connect(ctx, &identified{far, id, e}) != nil {
			return nil, fmt.Errorf("dial %s: closed", addr)
		}
		return near, nil
	}
}

func Identity(n starling.Node) starling.Identity {
	return starling.Identity{Cluster: "test", Region: n.Region, Name: n.Name, Roles: n.Roles}
}
