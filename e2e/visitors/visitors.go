// Package visitors sends requests to an app while a test changes it, and records each one.
package visitors

import (
	"context"
	"crypto/rand"
	"slices"
	"sync"
	"testing"
	"time"
)

// Request is the outcome of one request.
type Request struct {
	ID      string // random
	Began   time.Time
	Took    time.Duration
	Kept    bool // its visitor keeps connections
	Target  string
	Release string // that answered
	Err     error
}

// Crowd is a set of visitors, each of which has one request open at a time.
type Crowd struct {
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu       sync.Mutex
	requests []Request
}

// New returns an empty crowd, which stops with the test.
func New(t testing.TB) *Crowd {
	c := new(Crowd)
	c.ctx, c.cancel = context.WithCancel(t.Context())
	t.Cleanup(c.running.Wait)
	return c
}

// Go adds a visitor. Send makes one request, fills in its outcome, and returns the pause before the next. Leave may be nil.
func (c *Crowd) Go(send func(*Request) (pause time.Duration), leave func()) {
	c.running.Go(func() {
		for c.ctx.Err() == nil {
			time.Sleep(c.Send(send))
		}
		if leave != nil {
			leave()
		}
	})
}

// Send makes and records a single request.
func (c *Crowd) Send(send func(*Request) time.Duration) time.Duration {
	r := Request{ID: rand.Text(), Began: time.Now()}
	pause := send(&r)
	r.Took = time.Since(r.Began)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requests = append(c.requests, r)
	return pause
}

// Since returns the finished requests that began after a time, in the order in which they ended.
func (c *Crowd) Since(after time.Time) []Request {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(c.requests), func(r Request) bool { return r.Began.Before(after) })
}

// Stop waits for the open requests, and returns all.
func (c *Crowd) Stop() []Request {
	c.cancel()
	c.running.Wait()
	return c.Since(time.Time{})
}
