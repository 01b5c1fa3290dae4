// Package forward has a request answered by the leader of a region: at this server, if it leads, or at the one that
// does. A leader that dies or is deposed meanwhile costs the caller a wait and no error. Nothing else on a request's
// way tries again.
package forward

import (
	"context"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"github.com/starlingdeploy/starling/internal/retry"
)

// Timeout is how long a request may wait for a leader, all attempts together.
const Timeout = 10 * time.Second

// headerTimeout tells the next server how much of a request's timeout is left. One that is older starts anew.
const headerTimeout = "X-Starling-Timeout"

// Pauses between attempts: a deposed leader takes a moment to notice.
const (
	minPause = 50 * time.Millisecond
	maxPause = time.Second
)

// Route says how a request reaches its leader and is answered there.
type Route struct {
	// Find returns a transport to the leader, or nil if this server leads. It waits until ctx ends for there to be
	// one. Its errors are final.
	Find func(ctx context.Context) (http.RoundTripper, error)
	// Here answers at this server. An error means that it has lost the lead, that nothing was answered yet, and that
	// the request may be tried again.
	Here func() error
	// There sends the request through a transport. An error means that nothing was answered yet.
	There func(http.RoundTripper) error
}

// Do finds the leader for a request and has it answered, until that succeeds or timeout has passed; then it returns the
// last error. Servers that the request passes share one timeout; an answer itself may take longer. What was sent, and
// may have arrived, is only sent again if that is harmless.
func Do(req *http.Request, timeout time.Duration, r Route) error {
	if left, ok := Left(req); ok {
		timeout = min(timeout, left)
	}
	end := time.Now().Add(timeout)
	ctx, cancel := context.WithDeadline(req.Context(), end)
	defer cancel()
	pause := retry.Backoff{Min: minPause, Max: maxPause}
	for {
		via, err := r.Find(ctx)
		if err != nil {
			return err
		}
		if via == nil {
			err = r.Here()
		} else {
			t := &tracked{via: via, end: end}
			if err = r.There(t); err != nil && t.sent.Load() && !Harmless(req) {
				return err
			}
		}
		if err == nil {
			return nil
		}
		if pause.Wait(ctx) != nil {
			return err
		}
	}
}

// Left returns how long a request's sender would wait for a leader, if it says so.
func Left(req *http.Request) (time.Duration, bool) {
	left, err := time.ParseDuration(req.Header.Get(headerTimeout))
	return left, err == nil
}

// Harmless reports whether a request may arrive twice: it only reads, or it carries an idempotency key.
func Harmless(req *http.Request) bool {
	return req.Method == http.MethodGet || req.Method == http.MethodHead || req.Header.Get("Idempotency-Key") != ""
}

// tracked is a transport that notes whether it had a connection to send on, and tells how much time is left.
type tracked struct {
	via  http.RoundTripper
	end  time.Time
	sent atomic.Bool
}

// RoundTrip implements http.RoundTripper.
func (t *tracked) RoundTrip(req *http.Request) (*http.Response, error) {
	ctx := httptrace.WithClientTrace(req.Context(), &httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) { t.sent.Store(true) },
	})
	out := req.Clone(ctx)
	out.Header.Set(headerTimeout, max(0, time.Until(t.end)).String())
	return t.via.RoundTrip(out)
}
