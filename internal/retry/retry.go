// Package retry spaces attempts that fail: pauses double, and chance keeps many who have lost the same server from
// coming back together.
package retry

import (
	"context"
	"math/rand/v2"
	"time"
)

// maxDoublings keeps pauses from overflowing.
const maxDoublings = 20

// Pause returns how long to wait after a failure that had so many in a row before it: from least on it doubles up to
// most, and up to a half of it is left out by chance.
func Pause(before int, least, most time.Duration) time.Duration {
	d := min(least<<min(before, maxDoublings), most)
	return d/2 + rand.N(d/2+1)
}

// Backoff is the pauses of one loop, from Min to Max. Its zero value, but for these two, is ready.
type Backoff struct {
	Min, Max time.Duration
	failures int
}

// Wait pauses after a failure, longer each time, or until ctx ends, whose cause it returns then.
func (b *Backoff) Wait(ctx context.Context) error {
	d := Pause(b.failures, b.Min, b.Max)
	b.failures++
	return Sleep(ctx, d)
}

// Reset begins anew after a success.
func (b *Backoff) Reset() { b.failures = 0 }

// For calls f until it succeeds, or span has passed since the first call: then it returns f's last error. If ctx ends it
// returns the cause.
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

// Sleep waits for d, or until ctx ends, whose cause it returns then.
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
