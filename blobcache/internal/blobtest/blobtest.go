// Package blobtest has the test network and fixtures that the tests of blobcache and replicator share.
// It does not import blobcache, so that the tests inside that package can use it.
package blobtest

import (
	"context"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// ChunkOf returns n reproducible random bytes and their digest.
func ChunkOf(t testing.TB, seed, n int) (starling.Digest, []byte) {
	t.Helper()
	b := make([]byte, n)
	if _, err := io.ReadFull(rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8), 1}), b); err != nil {
		t.Fatal(err)
	}
	return starling.DigestOf(b), b
}

// Within returns a context that ends after testenv.Patience(t, d), or with the test.
func Within(t testing.TB, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testenv.Patience(t, d))
	t.Cleanup(cancel)
	return ctx
}

// Network carries streams between named nodes in one process, over real loopback TCP
// or in memory, with the identities that transport would have verified.
type Network struct {
	t   testing.TB
	tcp bool

	mu    sync.Mutex
	nodes map[string]*netNode // by address
}

type netNode struct {
	incoming chan stream
	done     chan struct{}
	listener net.Listener
}

type stream struct {
	conn net.Conn
	peer starling.Identity
}

// NewNetwork returns an empty network, on loopback TCP if tcp is set.
func NewNetwork(t testing.TB, tcp bool) *Network {
	return &Network{t: t, tcp: tcp, nodes: map[string]*netNode{}}
}

// Accept returns the next incoming stream and the identity of its peer.
type Accept = func(context.Context) (net.Conn, starling.Identity, error)

// Serve runs a server under an address until the returned function is called.
func (n *Network) Serve(addr string, serve func(context.Context, Accept) error) (stop func()) {
	n.t.Helper()
	node := &netNode{incoming: make(chan stream), done: make(chan struct{})}
	if n.tcp {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			n.t.Fatal(err)
		}
		node.listener = l
	}
	n.mu.Lock()
	n.nodes[addr] = node
	n.mu.Unlock()
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		err := serve(ctx, func(ctx context.Context) (net.Conn, starling.Identity, error) {
			select {
			case in := <-node.incoming:
				return in.conn, in.peer, nil
			case <-ctx.Done():
				return nil, starling.Identity{}, ctx.Err()
			}
		})
		if err != nil {
			n.t.Errorf("serve %s: %v", addr, err)
		}
	})
	var once sync.Once
	stop = func() {
		once.Do(func() {
			n.mu.Lock()
			delete(n.nodes, addr)
			n.mu.Unlock()
			close(node.done)
			cancel()
			wg.Wait()
			if node.listener != nil {
				_ = node.listener.Close()
			}
		})
	}
	n.t.Cleanup(stop)
	return stop
}

// Freeze makes an address unresponsive until the returned function is called. No server may be running there.
func (n *Network) Freeze(addr string) (stop func()) {
	return n.Serve(addr, func(ctx context.Context, _ Accept) error {
		<-ctx.Done()
		return nil
	})
}

// Dialer returns how a node with the given identity reaches others.
func (n *Network) Dialer(peer starling.Identity) func(ctx context.Context, addr string) (net.Conn, error) {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		n.mu.Lock()
		node := n.nodes[addr]
		n.mu.Unlock()
		if node == nil {
			return nil, &net.OpError{Op: "dial", Net: "test", Err: io.ErrClosedPipe}
		}
		near, far, err := node.pair(ctx)
		if err != nil {
			return nil, err
		}
		select {
		case node.incoming <- stream{far, peer}:
			return near, nil
		case <-node.done:
			_ = near.Close()
			_ = far.Close()
			return nil, &net.OpError{Op: "dial", Net: "test", Err: io.ErrClosedPipe}
		case <-ctx.Done():
			_ = near.Close()
			_ = far.Close()
			return nil, ctx.Err()
		}
	}
}

func (n *netNode) pair(ctx context.Context) (near, far net.Conn, err error) {
	if n.listener == nil {
		near, far = net.Pipe()
		return near, far, nil
	}
	type result struct {
		conn net.Conn
		err  error
	}
	accepted := make(chan result, 1)
	go func() {
		c, err := n.listener.Accept()
		accepted <- result{c, err}
	}()
	var d net.Dialer
	near, err = d.DialContext(ctx, "tcp", n.listener.Addr().String())
	if err != nil {
		return nil, nil, err
	}
	r := <-accepted
	return near, r.conn, r.err
}

// Identity returns the identity of a node of the test cluster.
func Identity(region, name string, roles ...starling.Role) starling.Identity {
	return starling.Identity{Cluster: "test", Region: region, Name: name, Roles: roles}
}

// CacheNode returns a live cache whose address is its name.
func CacheNode(region, name string) starling.Node {
	return starling.Node{Name: name, Region: region, Roles: []starling.Role{starling.RoleCache}, Addr: name, Alive: true}
}

// Store is the part of a blob store that Holders needs.
type Store interface {
	Stat(starling.Digest) (int, bool)
}

// Holders returns the sorted names of the stores that have a chunk.
func Holders[S Store](stores map[string]S, d starling.Digest) (names []string) {
	for name, s := range stores {
		if _, ok := s.Stat(d); ok {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
