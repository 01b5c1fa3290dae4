package client

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/starlingdeploy/starling/client/internal/stall"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	retrySpan        = time.Minute
	firstContactSpan = 5 * time.Second  // while the address accepts connections, but has never responded
	firstStallLimit  = 30 * time.Second // doubles after each stall, in case the server or a buffering proxy is only slow

	// minRetryPause lets the transport remove a closed HTTP/2 connection from its pool.
	minRetryPause = 100 * time.Millisecond
)

// retries is the state that the calls of a client from WithRetries share.
type retries struct {
	notify    func(error)
	responded atomic.Bool // there has been an HTTP response
	exhausted atomic.Bool // a call has given up, and none has succeeded since
}

// WithRetries returns a client that repeats reads, uploads of artifacts and calls with an idempotency key when a
// connection breaks, moves no data for 30 seconds, or ends at a load balancer without a server. A call gives up
// a minute after its first failure, but not before three attempts. Streams are not affected.
//
// Refusals, certificate errors and an address that has never accepted a connection fail at once. notify, if not nil,
// gets each error that is worth a retry, possibly from several goroutines.
func (c *Client) WithRetries(notify func(error)) *Client {
	out := *c
	out.retries = &retries{notify: notify}
	return &out
}

// do calls doOnce, repeatedly if the client has retries and that is safe.
func (c *Client) do(ctx context.Context, method, path string, h http.Header, in, out any) error {
	r := c.retries
	if r == nil || !repeatable(method, path, h) {
		return c.doOnce(ctx, method, path, h, in, out)
	}
	watched := *c
	watched.stallLimit = firstStallLimit
	firstContact, established := retry.Outage{Span: firstContactSpan}, retry.Outage{Span: retrySpan}
	for {
		err := watched.doOnce(ctx, method, path, h, in, out)
		if err == nil {
			r.responded.Store(true)
			r.exhausted.Store(false)
			return nil
		}
		var transient bool
		var retryAfter time.Duration
		if problem, ok := errors.AsType[*Error](err); ok {
			r.responded.Store(true)
			transient, retryAfter = problem.transient(method != http.MethodGet && !c.hasFallback), problem.RetryAfter
		} else {
			transient = brokenConnection(err, r.responded.Load())
		}
		if !transient || ctx.Err() != nil || r.exhausted.Load() {
			return err
		}
		if errors.Is(err, stall.ErrStalled) {
			watched.stallLimit *= 2
		}
		if r.notify != nil {
			r.notify(err)
		}
		outage := &firstContact
		if r.responded.Load() {
			outage = &established
		}
		if err := outage.Wait(ctx, err, retryAfter); err != nil {
			r.exhausted.Store(ctx.Err() == nil)
			return err
		}
		if ended := retry.Sleep(ctx, minRetryPause); ended != nil {
			return errors.Join(ended, err)
		}
		c.bulk.closeIdle() // they probably have the same fault
	}
}

func repeatable(method, path string, h http.Header) bool {
	return method == http.MethodGet || h.Get("Idempotency-Key") != "" ||
		path == "/v1/artifacts/missing" || strings.HasPrefix(path, "/v1/artifacts/chunks/")
}

// transient reports whether a response is worth a retry. A server's own 503 may concern a region or a cache that the caller
// can do without, so only essential requests wait for it to pass.
func (e *Error) transient(essential bool) bool {
	if fromProxy := e.Kind == ""; fromProxy {
		return e.Status >= http.StatusInternalServerError || e.Status == http.StatusRequestTimeout
	}
	truncated := e.Status == http.StatusBadRequest && e.Field == "body"
	return truncated || essential && e.Status == http.StatusServiceUnavailable
}

// brokenConnection tells a fault of the network from one of the client's settings.
func brokenConnection(err error, hasResponded bool) bool {
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	_, notTLS := errors.AsType[tls.RecordHeaderError](err)
	if !errors.Is(err, starling.ErrUnavailable) || untrusted || notTLS || errors.Is(err, http.ErrSchemeMismatch) {
		return false
	}
	if hasResponded {
		return true
	}
	op, ok := errors.AsType[*net.OpError](err)
	return !ok || op.Op != "dial" && op.Op != "proxyconnect" && op.Op != "remote error" // the last is a TLS alert
}

// MaxLimitedWait is the total time for which one call retries after HTTP 429 responses.
const MaxLimitedWait = 2 * time.Minute

// request calls requestOnce, and retries while the caller is rate limited. A rate-limited request has no effect, so
// retrying is safe whenever the body can be replayed.
func (c *Client) request(ctx context.Context, method, path string, h http.Header, body io.Reader) (*http.Response, error) {
	_, replayable := body.(*bytes.Reader)
	for end := time.Now().Add(MaxLimitedWait); ; {
		res, err := c.requestOnce(ctx, method, path, h, body)
		e, ok := errors.AsType[*Error](err)
		if !ok || e.Status != http.StatusTooManyRequests || body != nil && !replayable {
			return res, err
		}
		pause := max(e.RetryAfter, time.Second)
		if pause > time.Until(end) {
			return nil, err
		}
		if ended := retry.Sleep(ctx, pause+rand.N(pause/4)); ended != nil { // jitter spreads out the retries of different clients
			return nil, errors.Join(ended, err)
		}
	}
}
