package metric

import (
	"cmp"
	"net/http"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Requests counts and times HTTP requests. It labels them by route pattern, so that clients cannot create label values.
type Requests struct {
	Readings
	count *prometheus.CounterVec
	took  *prometheus.HistogramVec
}

// NewRequests returns a collector that has seen no request.
func NewRequests() *Requests {
	q := &Requests{
		count: Counts("starling_http_requests_total", "Completed requests, by route and status.", "route", "code"),
		took:  Latencies("starling_http_request_duration_seconds", "Time until the response started, by route; long polls include their wait.", "route"),
	}
	q.Readings = func(out Out) { out.All(q.count, q.took) }
	return q
}

// Measure instruments a handler, which must set Request.Pattern as http.ServeMux does. A nil q measures nothing.
func (q *Requests) Measure(mux http.Handler) http.Handler {
	if q == nil {
		return mux
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		a := &responseRecorder{ResponseWriter: w, started: time.Now()}
		defer func() { // deferred, so that aborted streams count too
			a.begin(http.StatusOK)
			route := cmp.Or(r.Pattern, "/")
			q.count.WithLabelValues(route, strconv.Itoa(a.status)).Inc()
			q.took.WithLabelValues(route).Observe(a.took.Seconds())
		}()
		mux.ServeHTTP(a, r)
	})
}

// responseRecorder records a response's status and time to first byte. Unlike promhttp's wrapper, it does not hide flush errors
// from streaming handlers.
type responseRecorder struct {
	http.ResponseWriter
	started time.Time
	status  int
	took    time.Duration
}

func (a *responseRecorder) begin(status int) {
	if a.status == 0 && status >= http.StatusOK {
		a.status, a.took = status, time.Since(a.started)
	}
}

func (a *responseRecorder) WriteHeader(status int) {
	a.begin(status)
	a.ResponseWriter.WriteHeader(status)
}

func (a *responseRecorder) Write(b []byte) (int, error) {
	a.begin(http.StatusOK)
	return a.ResponseWriter.Write(b)
}

// Unwrap is for http.ResponseController.
func (a *responseRecorder) Unwrap() http.ResponseWriter { return a.ResponseWriter }
