package tracing

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"log/slog"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Span is a timed operation of a deployment. It is sent when it ends. A disabled Tracer returns nil spans, whose
// methods do nothing. It is safe for concurrent use.
type Span struct {
	tracer            *Tracer
	trace, id, parent string // in hex
	name              string
	began             time.Time
}

// TraceID returns a deployment's trace ID: the first half of the SHA-256 of the deployment's ID.
func TraceID(deployment string) string {
	sum := sha256.Sum256([]byte(deployment))
	return hex.EncodeToString(sum[:16])
}

// Root returns the span of a whole deployment. Only the leader of its home ends it.
func (t *Tracer) Root(deployment, name string, began time.Time) *Span {
	if !t.On() || deployment == "" {
		return nil
	}
	trace := TraceID(deployment)
	return &Span{tracer: t, trace: trace, id: trace[:16], name: name, began: began}
}

// Begin starts a child of a deployment's root span.
func (t *Tracer) Begin(deployment, name string) *Span {
	return t.Root(deployment, "", time.Time{}).Begin(name)
}

// Begin starts a child of s.
func (s *Span) Begin(name string) *Span { return s.BeginAt(name, time.Now()) }

// BeginAt is Begin with an explicit start time.
func (s *Span) BeginAt(name string, at time.Time) *Span {
	if s == nil {
		return nil
	}
	var id [8]byte
	_, _ = rand.Read(id[:]) // it never fails
	return &Span{tracer: s.tracer, trace: s.trace, id: hex.EncodeToString(id[:]), parent: s.id, name: name, began: at}
}

// End queues s for export without blocking. failure is the error message, or empty for success. Attribute keys get the
// prefix "starling.".
func (s *Span) End(failure string, attrs ...slog.Attr) { s.EndAt(time.Now(), failure, attrs...) }

// EndAt is End with an explicit end time.
func (s *Span) EndAt(at time.Time, failure string, attrs ...slog.Attr) {
	if s == nil {
		return
	}
	out := wireSpan{
		TraceID: s.trace, SpanID: s.id, ParentSpanID: s.parent, Name: s.name, Kind: kindInternal,
		Start: s.began.UnixNano(), End: s.began.Add(max(0, at.Sub(s.began))).UnixNano(), Attributes: wireAttrs("starling.", attrs),
	}
	if failure != "" {
		out.Status = wireStatus{Code: statusError, Message: starling.Clip(failure, maxTextBytes)}
	}
	s.tracer.add(out)
}

// Failed returns a generic failure message for End, or "" if err is nil. Use it if err may quote an app's output, which
// must not reach collectors.
func Failed(err error) string {
	if err == nil {
		return ""
	}
	return "failed: see starling logs"
}

type spanKey struct{}

// With returns a context that carries s as the parent for Step.
func With(ctx context.Context, s *Span) context.Context { return context.WithValue(ctx, spanKey{}, s) }

// Step starts a child of the span in ctx.
func Step(ctx context.Context, name string) *Span {
	s, _ := ctx.Value(spanKey{}).(*Span)
	return s.Begin(name)
}
