package proxy

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/rollout/traffic"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// HealthPath returns the path that a health check requests, or "". h may be nil.
func HealthPath(h *starling.Health) string {
	if h == nil || h.HTTP == "" {
		return ""
	}
	return cmp.Or(loggedTarget(h.HTTP, false), "/")
}

// isProbe reports whether a request is a health check of a load balancer or monitor, and not a visitor's.
func (t *traits) isProbe(path, healthPath string) bool {
	switch {
	case t.healthCheck, strings.HasPrefix(path, "/grpc.health.v1.Health/"):
		return true
	case t.browser, !slices.Contains([]string{"GET", "HEAD", "OPTIONS"}, t.method):
		return false
	case !t.hasUserAgent && !t.hasHost: // HAProxy's default
		return true
	case path == healthPath:
		return path != "/" || !t.hasUserAgent
	}
	return slices.Contains([]string{"/health", "/healthz", "/healthcheck", "/livez", "/ready", "/readyz", "/up"}, strings.TrimSuffix(path, "/"))
}

// visit describes a request for traffic analysis.
func (r *record) visit(o outcome) traffic.Request {
	q := traffic.Request{Route: r.route, Probe: r.probe, Latency: r.latency}
	q.WebSocket, q.Upgraded = r.request.webSocket, r.status == http.StatusSwitchingProtocols
	if r.request.events { // some servers send the head only with the first event
		q.Latency = -1
	}
	switch {
	case o == abandoned, o == failed && (r.status == 0 || r.grpcStatus == grpcDeadlineExceeded):
		q.Result = traffic.TimedOut
	case o == failed, o == cutOff:
		q.Result = traffic.Failed
	case r.lack == othersFile:
		q.Result = traffic.Foreign
	case r.status == http.StatusBadRequest && !r.probe && time.Since(r.routes.since) < traffic.SessionsReturn: // Socket.IO's status for a lost session
		q.Result = traffic.ClientError
	case r.lack == ownFile, r.status == http.StatusBadRequest, r.status == http.StatusNotFound, r.grpcStatus == grpcInvalidArgument, r.grpcStatus == grpcNotFound:
		q.Result = traffic.Unrecognized
	case r.status/100 == 4, r.grpcStatus != "" && r.grpcStatus != grpcOK:
		q.Result = traffic.ClientError
	case o == canceled:
		q.Result = traffic.Canceled
	case o == incomplete:
		q.Result = traffic.Incomplete
	}
	return q
}

const (
	grpcOK               = "0"
	grpcInvalidArgument  = "3"
	grpcDeadlineExceeded = "4"
	grpcNotFound         = "5"
)

// gotGRPCStatus follows a head or trailers, whose status may be empty.
func (r *record) gotGRPCStatus(status string) {
	r.update(func() outcome {
		if r.grpcStatus = status; blamesServer(status) {
			return failed
		}
		return ""
	})
}
