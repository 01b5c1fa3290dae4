package switching

import (
	"context"
	"crypto/rand"
	mathrand "math/rand/v2"
	"slices"
	"sync"
	"time"
)

const (
	clients      = 4 // half of them keep their connection
	maxThinkTime = 100 * time.Millisecond
)

// request is the outcome of one request.
type request struct {
	id      string
	kept    bool // its client keeps connections
	began   time.Time
	took    time.Duration
	release string
	err     error
}

// load is a set of clients that send requests until it is stopped.
type load struct {
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu       sync.Mutex
	requests []request
}

func startLoad(ctx context.Context, newCaller func(string) caller, address string) *load {
	l := new(load)
	ctx, l.cancel = context.WithCancel(ctx)
	for i := range clients {
		l.running.Go(func() { l.run(ctx, newCaller(address), i%2 == 0) })
	}
	return l
}

func (l *load) run(ctx context.Context, c caller, keep bool) {
	defer c.hangUp()
	for ctx.Err() == nil {
		r := request{id: rand.Text(), kept: keep, began: time.Now()}
		r.release, r.err = c.call(r.id)
		r.took = time.Since(r.began)
		if r.err != nil || !keep {
			c.hangUp()
		}
		l.mu.Lock()
		l.requests = append(l.requests, r)
		l.mu.Unlock()
		time.Sleep(mathrand.N(maxThinkTime))
	}
}

// since returns the finished requests that began after a time.
func (l *load) since(after time.Time) []request {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.requests), func(r request) bool { return r.began.Before(after) })
}

// answeredBy reports whether a release has answered a request that began after a time.
func (l *load) answeredBy(release string, after time.Time) bool {
	return slices.ContainsFunc(l.since(after), func(r request) bool { return r.err == nil && r.release == release })
}

// stop waits for the requests in progress and returns all requests.
func (l *load) stop() []request {
	l.cancel()
	l.running.Wait()
	return l.requests
}
