package tracing

import (
	"context"
	"log/slog"
	"net/http"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
)

func TestSpansAreSentWithinTwoSeconds(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var sent []time.Time
		tracer := New(slog.Default())
		tracer.SendTo(&Collector{Transport: answering(func([]byte) int {
			sent = append(sent, time.Now())
			return http.StatusOK
		})})
		ended := time.Now()
		tracer.Begin("d-1", "deployment").End("")
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		tracer.Run(ctx)
		if len(sent) != 1 || sent[0].Sub(ended) > 2*time.Second {
			t.Errorf("the span ended at %s and was sent at %v", ended, sent)
		}
	})
}
