package retry

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
)

func TestOutageIsBounded(t *testing.T) {
	for _, c := range []struct{ attempt, retryAfter, deadline, want time.Duration }{
		{0, 0, time.Hour, OutageSpan},
		{0, 24 * time.Hour, time.Hour, OutageSpan},
		{0, 0, time.Second, time.Second},
		{2 * OutageSpan, 0, time.Hour, 6 * OutageSpan},
	} {
		bubble.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), c.deadline)
			defer cancel()
			o, began := Outage{Span: OutageSpan}, time.Now()
			var err error
			for err == nil {
				time.Sleep(c.attempt)
				err = o.Wait(ctx, io.EOF, c.retryAfter)
			}
			if took := time.Since(began).Round(time.Second); took != c.want || !errors.Is(err, io.EOF) {
				t.Errorf("%+v: %v after %s", c, err, took)
			}
		})
	}
}
