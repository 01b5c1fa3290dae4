package proxy

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/base/broadcast"
)

// Bounds of waiting for a backend.
const (
	// HoldTimeout is how long a request or connection waits for a release, besides Routes.HoldLonger.
	HoldTimeout = 30 * time.Second
	maxWaiting  = 4096                  // requests and connections
	redialPause = 50 * time.Millisecond // after every backend has refused
)

// backend is the private address of one process.
type backend struct {
	address    string
	routed     context.Context // ends when it gets no new requests
	remove     context.CancelFunc
	active     int // requests and connections; guarded by pool.mu
	unanswered unanswered
}

// pool holds the routes of one listener. A removed backend stays in it until its last request has ended.
type pool struct {
	mu       sync.Mutex
	routes   *Routes // replaced, never changed
	backends []*backend
	draining []*backend
	next     int
	waiting  int
	changed  broadcast.Signal // notified under mu when the routes change or a backend has drained
}

func newPool() *pool { return &pool{routes: &Routes{}} }

func (p *pool) currentRoutes() *Routes {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.routes
}

// route replaces the routes. Once it returns, no new request goes to a backend that was removed.
func (p *pool) route(r Routes) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r.since = p.routes.since; r.Release != p.routes.Release {
		r.since = time.Now()
	}
	removed := p.backends
	p.routes, p.backends = &r, nil
	for _, address := range r.Backends {
		if i := slices.IndexFunc(removed, func(b *backend) bool { return b.address == address }); i >= 0 {
			p.backends = append(p.backends, removed[i])
			removed = slices.Delete(removed, i, i+1)
			continue
		}
		b := &backend{address: address}
		b.routed, b.remove = context.WithCancel(context.Background())
		p.backends = append(p.backends, b)
	}
	for _, b := range removed {
		if b.remove(); b.active > 0 {
			p.draining = append(p.draining, b)
		}
	}
	p.changed.Notify()
}

// attempt is one request's search for a backend.
type attempt struct {
	record  *record // nil for a TCP connection
	routes  *Routes // of the last acquire
	refused []*backend
	began   time.Time // zero until it first waits
	changed <-chan struct{}
}

// acquire returns the least busy backend that has not refused and does not hang, or nil. Equally busy ones take turns.
func (p *pool) acquire(a *attempt) (best *backend) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.next++
	a.routes = p.routes
	a.record.routed(p.routes)
	for i := range p.backends {
		b := p.backends[(p.next+i)%len(p.backends)]
		if !slices.Contains(a.refused, b) && (best == nil || b.active < best.active) {
			best = b
		}
	}
	if a.changed = p.changed.Next(); best != nil {
		best.active++
		best.unanswered.asked()
	}
	return best
}

func (p *pool) release(b *backend) {
	p.mu.Lock()
	defer p.mu.Unlock()
	b.active--
	if i := slices.Index(p.draining, b); i >= 0 && b.active == 0 {
		p.draining = slices.Delete(p.draining, i, i+1)
		p.changed.Notify()
	}
}

// use calls connect with one backend after another until it succeeds, and waits up to HoldTimeout while it does not.
// On success the caller must release the backend.
func (p *pool) use(r *record, connect func(*backend, *Routes) error) (*backend, *failure) {
	for a := (&attempt{record: r}); ; {
		b := p.acquire(a)
		if b == nil {
			if f := p.wait(context.Background(), a); f != nil {
				return nil, f
			}
			continue
		}
		if connect(b, a.routes) == nil {
			return b, nil
		}
		p.release(b)
		a.refused = append(a.refused, b)
	}
}

// wait follows an acquire that found nothing. It returns nil when it is worth trying again, or when ctx ends.
func (p *pool) wait(ctx context.Context, a *attempt) *failure {
	if a.began.IsZero() {
		a.began = time.Now()
	}
	pause := HoldTimeout + p.currentRoutes().HoldLonger - time.Since(a.began)
	if f := p.beginWait(a, pause); f != nil {
		return f
	}
	defer func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.waiting--
	}()
	if len(a.refused) > 0 {
		pause, a.refused = min(pause, redialPause), nil
	}
	select {
	case <-a.changed:
	case <-time.After(pause):
	case <-ctx.Done():
	}
	return nil
}

func (p *pool) beginWait(a *attempt, pause time.Duration) *failure {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.routes.FailFast && a.changed == p.changed.Next():
		return errUnavailable
	case pause <= 0:
		return errHoldTimeout
	case p.waiting >= maxWaiting:
		return errTooManyWaiting
	}
	p.waiting++
	return nil
}

// awaitDrained returns when no removed backend with that port has a request or connection, or when ctx ends.
func (p *pool) awaitDrained(ctx context.Context, port string) {
	for ctx.Err() == nil {
		p.mu.Lock()
		changed := p.changed.Next()
		busy := slices.ContainsFunc(p.draining, func(b *backend) bool { return strings.HasSuffix(b.address, ":"+port) })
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
