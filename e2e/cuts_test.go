package e2e

import (
	"context"
	"time"
)

// wait pauses unless ctx ends, and reports whether it did not.
func wait(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
