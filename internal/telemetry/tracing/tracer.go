package tracing

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/host/outbound"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Bounds.
const (
	maxQueueSpans  = 2048 // then new ones are dropped
	maxBatchSpans  = 256
	maxTextBytes   = 512
	maxAnswerBytes = 64 << 10
	maxTries       = 5
	batchDelay     = time.Second
	pauseMin       = time.Second
	pauseMax       = 30 * time.Second
	postTimeout    = 10 * time.Second
	flushTimeout   = 2 * time.Second // when the process ends
	warnEvery      = time.Minute
)

// Collector says where spans go.
type Collector struct {
	URL             string // including /v1/traces
	Headers         map[string]string
	Transport       http.RoundTripper
	MachinesPerCell int // how many machines of a cell trace each deployment
}

// Tracer exports the spans of one process. It is disabled if it is nil or has no collector. It is safe for concurrent use.
type Tracer struct {
	resource  []wireAttr
	log       *slog.Logger
	collector atomic.Pointer[Collector]
	wake      chan struct{} // capacity 1
	warned    time.Time     // time of the last warning; owned by Run

	mu      sync.Mutex
	queue   []wireSpan
	dropped int // since the last warning
}

// New returns a disabled tracer. resource describes the process with OpenTelemetry's attribute names.
func New(log *slog.Logger, resource ...slog.Attr) *Tracer {
	return &Tracer{resource: wireAttrs("", resource), log: log, wake: make(chan struct{}, 1)}
}

// SendTo sets the collector; nil turns t off.
func (t *Tracer) SendTo(c *Collector) { t.collector.Store(c) }

// On reports whether spans are sent.
func (t *Tracer) On() bool { return t != nil && t.collector.Load() != nil }

// Samples reports whether a machine should trace a deployment. The first MachinesPerCell of its cell's targets do,
// ranked by a hash, so the choice needs no coordination and varies between deployments.
func (t *Tracer) Samples(deployment, machine string, targets iter.Seq[string]) bool {
	if t == nil {
		return false
	}
	c := t.collector.Load()
	if c == nil {
		return false
	}
	rank := func(name string) starling.Digest { return starling.DigestOf([]byte(name + " " + deployment)) }
	own, places := rank(machine), c.MachinesPerCell
	for name := range targets {
		if other := rank(name); bytes.Compare(other[:], own[:]) < 0 {
			if places--; places <= 0 {
				break
			}
		}
	}
	return places > 0
}

func (t *Tracer) add(s wireSpan) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.queue) == maxQueueSpans {
		t.dropped++
		return
	}
	t.queue = append(t.queue, s)
	select {
	case t.wake <- struct{}{}:
	default:
	}
}

// Run exports spans until ctx ends, and then flushes the queue for at most flushTimeout.
func (t *Tracer) Run(ctx context.Context) {
	for ctx.Err() == nil {
		select {
		case <-t.wake:
			_ = retry.Sleep(ctx, batchDelay) // fails only if ctx has ended, and then flush does nothing
			t.flush(ctx)
		case <-ctx.Done():
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), flushTimeout)
	defer cancel()
	t.flush(ctx)
}

// flush empties the queue, unless ctx ends.
func (t *Tracer) flush(ctx context.Context) {
	for ctx.Err() == nil {
		t.mu.Lock()
		batch := slices.Clone(t.queue[:min(len(t.queue), maxBatchSpans)])
		t.mu.Unlock()
		if len(batch) == 0 {
			return
		}
		if err := t.send(ctx, batch); err == nil || ctx.Err() == nil {
			t.done(len(batch), err)
		}
	}
}

// done removes spans from the queue. It warns of dropped spans at most once per warnEvery.
func (t *Tracer) done(spans int, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.queue = slices.Delete(t.queue, 0, spans)
	reason := "the collector is too slow"
	if err != nil {
		t.dropped, reason = t.dropped+spans, err.Error()
	}
	if t.dropped > 0 && time.Since(t.warned) >= warnEvery {
		t.log.Warn("spans were dropped; check traces.endpoint", "spans", t.dropped, "reason", reason)
		t.dropped, t.warned = 0, time.Now()
	}
}

func (t *Tracer) send(ctx context.Context, spans []wireSpan) error {
	body, err := encode(t.resource, spans)
	if err != nil {
		return err
	}
	for try := 1; ; try++ {
		c := t.collector.Load()
		if c == nil {
			return nil // turned off meanwhile
		}
		again, err := c.post(ctx, body)
		if again == 0 || try == maxTries || retry.Sleep(ctx, max(again, retry.Pause(try-1, pauseMin, pauseMax))) != nil {
			return err
		}
	}
}

// post makes one export request. again is the minimum delay before a retry, or 0 after success or a permanent error.
// Redirects are not followed, because they could leak the headers to another host.
func (c *Collector) post(ctx context.Context, body []byte) (again time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, postTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.URL, bytes.NewReader(body))
	if err != nil {
		return 0, err
	}
	for name, value := range c.Headers {
		req.Header.Set(name, value)
	}
	req.Header.Set("Content-Type", "application/json")
	secrets := outbound.SecretsOf(req, c.Headers)
	res, err := c.Transport.RoundTrip(req)
	if err != nil {
		return pauseMin, secrets.MaskError(err)
	}
	defer res.Body.Close()
	switch res.StatusCode {
	case http.StatusOK, http.StatusAccepted, http.StatusNoContent:
		var answer wireResponse
		_ = json.NewDecoder(io.LimitReader(res.Body, maxAnswerBytes)).Decode(&answer) // some collectors send an empty body
		if p := answer.PartialSuccess; p.Rejected != "" && p.Rejected != "0" {
			return 0, fmt.Errorf("the collector rejected %.20s spans: %.200q", p.Rejected, secrets.Mask(p.Message))
		}
		return 0, nil
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		seconds, _ := strconv.Atoi(res.Header.Get("Retry-After")) // 0 if missing or invalid
		again = min(max(time.Duration(seconds)*time.Second, pauseMin), pauseMax)
	}
	return again, fmt.Errorf("the collector returned status %d", res.StatusCode)
}
