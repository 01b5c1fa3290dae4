// Package retry implements exponential backoff. Jitter keeps clients that lost the same server from retrying in step.
package retry

import (
	"context"
	"math/rand/v2"
	"time"
)

// maxDoublings keeps pauses from overflowing.
const maxDoublings = 20

// Pause returns the delay after a failure, where before counts the consecutive failures that preceded it. The delay
// doubles from least up to most, and jitter shortens it by up to half.
func Pause(before int, least, most time.Duration) time.Duration {
	d := min(least<<min(before, maxDoublings), most)
	return d/2 + rand.N(d/2+1)
}

// Backoff is the state of one retry loop, with delays that grow from Min to Max. Only these two fields need to be set.
type Backoff struct {
	Min, Max time.Duration
	failures int
}

// Wait sleeps after a failure, longer each time. If ctx ends first, it returns the context's cause.
func (b *Backoff) Wait(ctx context.Context) error {
	d := Pause(b.failures, b.Min, b.Max)
	b.failures++
	return Sleep(ctx, d)
}

// Reset returns to the shortest delay. Call it after a success.
func (b *Backoff) Reset() { b.failures = 0 }

// For retries f with backoff until it succeeds. Once span has passed since the first call, it returns f's last error.
// If ctx ends, it returns the context's cause.
func For(ctx context.Context, span time.Duration, f func(context.Context) error) error {
	end := time.Now().Add(span)
	b := Backoff{Min: 100 * time.Millisecond, Max: 5 * time.Second}
	for {
		err := f(ctx)
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case time.Now().After(end):
			return err
		}
		if err := b.Wait(ctx); err != nil {
			return err
		}
	}
}

// Sleep waits for d. If ctx ends first, it returns the context's cause.
func Sleep(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
