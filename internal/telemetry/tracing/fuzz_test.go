package tracing

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

type canned struct {
	status      int
	after, body string
}

func (c canned) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: c.status, Header: http.Header{"Retry-After": {c.after}}, Body: io.NopCloser(strings.NewReader(c.body))}, nil
}

// FuzzCollector holds that no answer stops the tracer for long, or floods the log.
func FuzzCollector(f *testing.F) {
	f.Add(http.StatusOK, "", `{"partialSuccess":{"rejectedSpans":"2","errorMessage":"too old"}}`)
	f.Add(http.StatusTooManyRequests, "9223372036854775807", "")
	f.Fuzz(func(t *testing.T, status int, after, body string) {
		c := &Collector{URL: "http://collector.example", Transport: canned{status, after, body}}
		again, err := c.post(t.Context(), nil)
		if again < 0 || again > pauseMax || err == nil && status/100 != 2 || err != nil && len(err.Error()) > 4096 {
			t.Errorf("again in %s: %v", again, err)
		}
	})
}
