// Package inflight runs the requests of a bulk transfer concurrently: enough of them to fill a long link, and few
// enough that none times out on a slow one.
package inflight

import (
	"context"
	"sync"
	"time"
)

// Bounds of the window, which is the sum of the sizes of running requests.
const (
	minWindowBytes     = 2 << 20
	initialWindowBytes = 6 << 20
	nearWindowBytes    = 12 << 20 // the limit at a round trip of zero
	maxWindowBytes     = 48 << 20
	minRequestBytes    = maxWindowBytes / 64 // smaller requests count as this, which bounds their number

	// bytesPerRoundTripSecond raises the limit by three bandwidth-delay products of a 1 Gbit/s link.
	bytesPerRoundTripSecond = 3 * 125e6
	// slowRequest separates requests that grow the window from those that shrink it. It allows for slow start at a
	// round trip of 300 ms and is far below the servers' timeouts.
	slowRequest = 5 * time.Second
)

// Group is like an errgroup.Group with an adaptive limit in bytes. It is safe for concurrent use.
type Group struct {
	ctx    context.Context
	cancel context.CancelCauseFunc

	mu           sync.Mutex
	finished     sync.Cond // a request has returned
	runningBytes int
	windowBytes  int
	minRTT       time.Duration
}

// New returns a group whose requests are cancelled when ctx ends or one of them fails. The caller must call Wait.
func New(ctx context.Context) *Group {
	g := &Group{windowBytes: initialWindowBytes, minRTT: slowRequest}
	g.ctx, g.cancel = context.WithCancelCause(ctx)
	g.finished.L = &g.mu
	return g
}

// ObserveRTT records the duration of a small request to the same destination.
func (g *Group) ObserveRTT(d time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.minRTT = min(g.minRTT, d)
}

// Go waits for room in the window and starts a request that moves sizeBytes. If the group has failed or was
// cancelled, it starts nothing and returns the cause.
func (g *Group) Go(sizeBytes int, request func(context.Context) error) error {
	sizeBytes = max(sizeBytes, minRequestBytes)
	g.mu.Lock()
	defer g.mu.Unlock()
	for g.runningBytes >= g.windowBytes {
		g.finished.Wait()
	}
	if err := context.Cause(g.ctx); err != nil {
		return err
	}
	g.runningBytes += sizeBytes
	go func() {
		start := time.Now()
		if err := request(g.ctx); err != nil {
			g.cancel(err)
		}
		g.finish(sizeBytes, time.Since(start))
	}()
	return nil
}

func (g *Group) finish(sizeBytes int, took time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.runningBytes -= sizeBytes
	g.minRTT = min(g.minRTT, took)
	if took < slowRequest {
		limit := min(nearWindowBytes+int(bytesPerRoundTripSecond*g.minRTT.Seconds()), maxWindowBytes)
		g.windowBytes = min(g.windowBytes+sizeBytes, limit)
	} else {
		g.windowBytes = max(g.windowBytes-sizeBytes/2, minWindowBytes)
	}
	g.finished.Broadcast()
}

// Wait waits for all requests, ends the group and returns its first error. producerErr is the result of the code that
// called Go: if it is not nil, the requests are cancelled.
func (g *Group) Wait(producerErr error) error {
	if producerErr != nil {
		g.cancel(producerErr)
	}
	defer g.cancel(nil)
	g.mu.Lock()
	defer g.mu.Unlock()
	for g.runningBytes > 0 {
		g.finished.Wait()
	}
	return context.Cause(g.ctx)
}
