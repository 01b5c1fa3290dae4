package tracing

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
)

// answering is a collector that tells by a request's body which status to answer with.
type answering func(body []byte) int

func (f answering) RoundTrip(r *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(r.Body)
	return &http.Response{StatusCode: f(body), Body: http.NoBody}, err
}

func TestOffByDefault(t *testing.T) {
	for _, tracer := range []*Tracer{nil, New(slog.Default())} {
		span := tracer.Begin("d-1", "build")
		Step(With(t.Context(), span), "command").End("")
		if span != nil || tracer.Samples("d-1", "m", slices.Values([]string{"m"})) {
			t.Error("it traces")
		}
	}
}

func TestFewOfAFleetTrace(t *testing.T) {
	testenv.Integration(t)
	tracer := New(slog.Default())
	tracer.SendTo(&Collector{MachinesPerCell: 3})
	tracing := 0
	for cell := range 100 {
		names := make([]string, 1000)
		for i := range names {
			names[i] = fmt.Sprintf("m-%d-%d", cell, i)
		}
		for _, name := range names {
			if tracer.Samples("d-1", name, slices.Values(names)) {
				tracing++
			}
		}
	}
	if tracing != 300 {
		t.Errorf("%d of 100,000 machines trace", tracing)
	}
}

func TestCollectorInTrouble(t *testing.T) {
	for name, c := range map[string]struct {
		spans, status, refusals int
		life                    time.Duration
		taken, requests         int
		warns                   string
	}{
		"busy for a while": {10, 503, 2, time.Hour, 10, 3, ""},
		"busy for good":    {10, 503, 100, time.Hour, 0, maxTries, "status 503"},
		"refusing":         {10, 401, 100, time.Hour, 0, 1, "status 401"},
		"too many spans":   {maxQueueSpans + 7, 0, 0, time.Hour, maxQueueSpans, maxQueueSpans / maxBatchSpans, "spans=7"},
		"the process ends": {10, 0, 0, time.Millisecond, 10, 1, ""},
	} {
		bubble.Test(t, func(t *testing.T) {
			var log strings.Builder
			taken, requests := 0, 0
			tracer := New(slog.New(slog.NewTextHandler(&log, nil)))
			tracer.SendTo(&Collector{Transport: answering(func(body []byte) int {
				if requests++; requests <= c.refusals {
					return c.status
				}
				taken += bytes.Count(body, []byte(`"spanId"`))
				return http.StatusOK
			})})
			for range c.spans {
				tracer.Begin("d-1", "build").End("")
			}
			ctx, cancel := context.WithTimeout(t.Context(), c.life)
			defer cancel()
			tracer.Run(ctx)
			if taken != c.taken || requests != c.requests || !strings.Contains(log.String(), c.warns) || c.warns == "" && log.Len() > 0 {
				t.Errorf("%s: %d spans taken in %d requests: %s", name, taken, requests, &log)
			}
		})
	}
}
