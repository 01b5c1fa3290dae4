package proxy

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"time"
)

// Bounds of waiting for a backend.
const (
	holdTimeout = 30 * time.Second
	maxWaiting  = 4096                  // requests and connections
	redialPause = 50 * time.Millisecond // after every backend has refused
	dialTimeout = 5 * time.Second
)

var errNoBackend = errors.New("no release accepts connections")

// dialError means that nothing reached the backend, so another one may be tried.
type dialError struct{ error }

// backend is the private address of one process.
type backend struct {
	address string
	http    *httpClients
	active  int // requests and connections; guarded by pool.mu
}

func (b *backend) dial(ctx context.Context) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", b.address)
	if err != nil {
		return nil, dialError{err}
	}
	return conn, nil
}

// pool holds the routes. A removed backend stays in it until its last request has ended.
type pool struct {
	mu       sync.Mutex
	routes   Routes
	backends []*backend
	draining []*backend
	next     int
	waiting  int
	closed   bool
	changed  chan struct{} // closed and replaced when the routes change or a backend has drained
}

func newPool() *pool { return &pool{changed: make(chan struct{})} }

func (p *pool) notify() {
	close(p.changed)
	p.changed = make(chan struct{})
}

func (p *pool) currentRoutes() Routes {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.routes
}

// route replaces the routes. Once it returns, no new request goes to a backend that was removed.
func (p *pool) route(r Routes) {
	p.mu.Lock()
	defer p.mu.Unlock()
	known := slices.Concat(p.backends, p.draining)
	p.routes, p.backends, p.draining = r, nil, known
	for _, address := range r.Backends {
		i := slices.IndexFunc(p.draining, func(b *backend) bool { return b.address == address })
		if i >= 0 {
			p.backends = append(p.backends, p.draining[i])
			p.draining = slices.Delete(p.draining, i, i+1)
			continue
		}
		b := &backend{address: address}
		b.http = newHTTPClients(b.dial)
		p.backends = append(p.backends, b)
	}
	p.dropDrained()
	p.notify()
}

func (p *pool) dropDrained() {
	p.draining = slices.DeleteFunc(p.draining, func(b *backend) bool {
		if b.active == 0 {
			b.http.closeIdle()
		}
		return b.active == 0
	})
}

// close makes requests fail instead of wait.
func (p *pool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	p.notify()
}

// acquire returns the least busy backend that is not in skip, or nil. Equally busy ones take turns.
func (p *pool) acquire(skip []*backend) (best *backend, changed <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.next++
	for i := range p.backends {
		b := p.backends[(p.next+i)%len(p.backends)]
		if !slices.Contains(skip, b) && (best == nil || b.active < best.active) {
			best = b
		}
	}
	if best != nil {
		best.active++
	}
	return best, p.changed
}

func (p *pool) release(b *backend) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if b.active--; b.active == 0 && slices.Contains(p.draining, b) {
		p.dropDrained()
		p.notify()
	}
}

// use calls try with one backend after another until one is reached, and waits up to holdTimeout while none is.
// On success the caller must release the backend.
func (p *pool) use(ctx context.Context, try func(*backend) error) (*backend, error) {
	var refused []*backend
	for deadline := time.Now().Add(holdTimeout); ; {
		b, changed := p.acquire(refused)
		if b == nil {
			if err := p.wait(ctx, changed, deadline, len(refused) > 0); err != nil {
				return nil, err
			}
			refused = nil
			continue
		}
		err := try(b)
		if err == nil {
			return b, nil
		}
		p.release(b)
		if _, retryable := errors.AsType[dialError](err); !retryable || ctx.Err() != nil {
			return nil, err
		}
		refused = append(refused, b)
	}
}

// wait returns nil when it is worth trying again.
func (p *pool) wait(ctx context.Context, changed <-chan struct{}, deadline time.Time, redial bool) error {
	pause := time.Until(deadline)
	p.mu.Lock()
	if p.closed || p.waiting >= maxWaiting || pause <= 0 {
		p.mu.Unlock()
		return errNoBackend
	}
	p.waiting++
	p.mu.Unlock()
	defer func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.waiting--
	}()
	if redial {
		pause = min(pause, redialPause)
	}
	select {
	case <-changed:
	case <-time.After(pause):
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}

// awaitDrained returns when no removed backend with that port has a request or connection, or when ctx ends.
// An empty port means all of them.
func (p *pool) awaitDrained(ctx context.Context, port string) {
	for ctx.Err() == nil {
		p.mu.Lock()
		changed := p.changed
		busy := slices.ContainsFunc(p.draining, func(b *backend) bool {
			_, own, err := net.SplitHostPort(b.address)
			return port == "" || err == nil && own == port
		})
		p.mu.Unlock()
		if !busy {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}
