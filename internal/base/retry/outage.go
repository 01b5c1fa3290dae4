package retry

import (
	"cmp"
	"context"
	"fmt"
	"time"
)

// OutageSpan is how long a build waits for a service.
const OutageSpan = time.Minute

const (
	minAttempts         = 3 // because one stalled attempt can use up the span
	maxRetryAfterPauses = 6 // caps Retry-After, as a multiple of MaxPause
)

// Outage is the rule for waiting out a service's transient errors: retry with backoff until Span has passed since the
// first failure and three attempts have failed, or until the context ends.
type Outage struct {
	Span     time.Duration
	MaxPause time.Duration                    // zero: a twelfth of Span
	Logf     func(format string, args ...any) // reports each retry; optional

	failures int
	end      time.Time
}

// Wait sleeps after a transient error and returns nil, or returns an error that wraps cause if no attempt is left.
// retryAfter is the delay that the service requested, or zero.
func (o *Outage) Wait(ctx context.Context, cause error, retryAfter time.Duration) error {
	if ctx.Err() != nil {
		return fmt.Errorf("%w: %w", context.Cause(ctx), cause)
	}
	if o.failures++; o.failures == 1 {
		o.end = time.Now().Add(o.Span)
	}
	left := max(0, time.Until(o.end))
	if left == 0 && o.failures >= minAttempts {
		return fmt.Errorf("%w (%d attempts without progress)", cause, o.failures)
	}
	most := cmp.Or(o.MaxPause, o.Span/12)
	pause := min(left, max(Pause(o.failures-1, most/32, most), min(retryAfter, maxRetryAfterPauses*most)))
	if o.Logf != nil {
		o.Logf("%v; retrying in %s, for up to %s", cause, pause.Round(100*time.Millisecond), left.Round(time.Second))
	}
	if err := Sleep(ctx, pause); err != nil {
		return fmt.Errorf("%w: %w", err, cause)
	}
	return nil
}

// Reset ends the outage. Call it after progress.
func (o *Outage) Reset() { o.failures = 0 }
