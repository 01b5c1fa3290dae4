package canary

import (
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/server/canary/promquery"
	"github.com/starlingdeploy/starling/server/control"
)

// silentPrometheus never answers.
type silentPrometheus struct{}

func (silentPrometheus) RoundTrip(r *http.Request) (*http.Response, error) {
	<-r.Context().Done()
	return nil, r.Context().Err()
}

func TestMetricQueryTimesOut(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var s Service
		s.sources.Store(&map[string]*promquery.Source{"main": {URL: &url.URL{}, Transport: silentPrometheus{}}})
		q, began := control.Question{New: "up"}, time.Now()
		q.Metric.Source = "main"
		if r := s.readMetric(t.Context(), &q); r.Err == nil || time.Since(began) != 30*time.Second {
			t.Errorf("%v after %s, want an error after 30s", r.Err, time.Since(began))
		}
	})
}
