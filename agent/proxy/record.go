package proxy

import (
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/rollout/traffic"
)

// abandonedAfter is how long a client must have waited for a response head for its leaving to be the app's error.
const abandonedAfter = time.Second

// incompleteAfter follows a response's head. A client that leaves sooner may have read all of it before the proxy has noted its end.
const incompleteAfter = 200 * time.Millisecond

// outcome is how a request is counted. The values appear in the access log.
type outcome string

const (
	succeeded  outcome = "ok"
	failed     outcome = "error"
	cutOff     outcome = "cut_off"
	abandoned  outcome = "abandoned"
	canceled   outcome = "canceled"   // the client left early; not counted during its upload
	incomplete outcome = "incomplete" // the client left during the response; counted as canceled
	rejected   outcome = "rejected"   // not counted: the request is invalid, or the client is asked to repeat it
)

// traits is what the head or the trailers of a message say about how to count it.
type traits struct {
	method, target string
	grpcStatus     string
	healthCheck    bool // by its User-Agent: it is in no metric or log
	browser        bool
	hasUserAgent   bool
	hasHost        bool
	grpc           bool
	deadline       bool // of a gRPC call
	events         bool // server-sent events
	webSocket      bool
	firstPage      bool // sent by `starling deploy`, which tries both versions of HTTP
}

// add takes a header whose name is in lower case.
func (t *traits) add(name, value string) {
	switch name {
	case ":method":
		t.method = value
	case ":path":
		t.target = value
	case "upgrade":
		t.webSocket = strings.EqualFold(value, "websocket")
	case "grpc-timeout":
		t.deadline = true
	case "grpc-status":
		t.grpcStatus = value
	case "accept", "content-type":
		t.grpc = t.grpc || strings.HasPrefix(value, "application/grpc")
		t.events = t.events || value == "text/event-stream" || strings.HasPrefix(value, "text/event-stream;")
	case "host", ":authority":
		t.hasHost = true
	case "user-agent":
		t.hasUserAgent, t.browser = true, strings.HasPrefix(value, "Mozilla/")
		t.firstPage = value == "starling" && t.method == "GET" && t.target == "/"
		for _, prefix := range [...]string{"ELB-HealthChecker/", "GoogleHC/", "Envoy/HC", "Consul Health Check"} {
			t.healthCheck = t.healthCheck || strings.HasPrefix(value, prefix)
		}
	}
}

// blamesServer follows OpenTelemetry's conventions for gRPC servers.
func blamesServer(grpcStatus string) bool {
	switch grpcStatus {
	case "2", "4", "12", "13", "14", "15": // UNKNOWN, DEADLINE_EXCEEDED, UNIMPLEMENTED, INTERNAL, UNAVAILABLE, DATA_LOSS
		return true
	}
	return false
}

// record follows one request. The first event that decides its outcome counts it, and later ones do nothing.
// The methods of a record that has not begun do nothing either.
type record struct {
	counter *counter
	client  netip.Addr
	request traits
	route   traffic.Route
	probe   bool

	mu         sync.Mutex
	routes     *Routes       // by which it was last routed
	since      time.Duration // on the counter's clock: the start of the wait for a response
	latency    time.Duration
	status     int // zero until the final response begins
	grpcStatus string
	lack       lack
	sent       bool
	ended      bool
	counted    bool
}

// begin follows the request's head. sent says whether its body has arrived too.
func (r *record) begin(c *client, routes *Routes, request traits, sent bool) {
	if c.pool != c.server.public.pool || routes.Release == "" && len(routes.Backends) > 0 {
		return
	}
	r.counter, r.client, r.request, r.routes, r.sent = c.server.counter, c.origin.from.Addr(), request, routes, sent
	r.counted = request.firstPage // it is only logged
	path := loggedTarget(request.target, false)
	r.route, r.probe = traffic.RouteOf(request.method, path), request.isProbe(path, routes.HealthPath)
	r.since = r.counter.now()
	r.counter.await(r)
}

// update calls change unless the outcome is decided. change returns the outcome, or "" if it is still open.
func (r *record) update(change func() outcome) {
	if r == nil || r.counter == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ended {
		return
	}
	if o := change(); o != "" {
		if r.ended = true; r.status == 0 {
			r.latency = r.waited()
		}
		r.counter.add(r, o)
	}
}

func (r *record) waited() time.Duration {
	if !r.sent {
		return 0
	}
	return r.counter.now() - r.since
}

// routed gives the request to a release, which is not charged with the wait for the switch to it.
func (r *record) routed(routes *Routes) {
	r.update(func() outcome {
		if routes.Release != r.routes.Release {
			r.since = r.counter.now()
		}
		r.routes = routes
		return ""
	})
}

// received follows the end of the request's body.
func (r *record) received() {
	r.update(func() outcome {
		if !r.sent {
			r.sent, r.since = true, r.counter.now()
		}
		return ""
	})
}

// responded follows the final response's head. A stream that has no regular end has succeeded once it is open.
func (r *record) responded(status int, endless bool) {
	r.update(func() outcome {
		switch r.status, r.latency = status, r.waited(); {
		case status/100 == 5, r.lack == brokenPage:
			return failed
		case endless:
			return succeeded
		}
		return ""
	})
}

// lacked precedes responded if the app did not have a file.
func (r *record) lacked(l lack) {
	r.update(func() outcome {
		if r.lack = l; l == brokenPage && !r.counter.hasServed(r) {
			r.lack = ownFile
		}
		return ""
	})
}

// clientLeft follows the client's close or cancellation. How the app reacts to that is not counted.
func (r *record) clientLeft() {
	r.update(func() outcome {
		switch {
		case r.status != 0 && r.waited()-r.latency >= incompleteAfter:
			return incomplete
		case r.status != 0:
			return succeeded
		case r.waited() >= abandonedAfter && !r.request.events:
			return abandoned
		}
		return canceled
	})
}

// proxyFailed follows an error of the proxy's own.
func (r *record) proxyFailed(f *failure) {
	r.update(func() outcome {
		if r.status != 0 {
			return cutOff
		}
		if r.status, r.latency = f.status, r.waited(); f.status/100 == 4 {
			return rejected
		}
		return failed
	})
}

func (r *record) end(o outcome) { r.update(func() outcome { return o }) }
