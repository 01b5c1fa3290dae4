package httpapi

import (
	"math"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Rejections are delayed for a caller that ignores Retry-After. Otherwise a tight retry loop would consume a core.
const (
	holdRefusal = time.Second
	maxHeld     = 4096 // concurrently delayed rejections; further ones are sent immediately
)

// unlimited reports whether a route is exempt from rate limits. Health probes must get the server's real state, an
// artifact has thousands of chunks, and webhooks have their own limiter.
func (r route) unlimited() bool {
	switch r.path {
	case "/healthz", "/readyz", pathChunk, "/v1/hooks/{name}":
		return true
	}
	return false
}

// throttle applies rate limits on the server that the client called, before any other processing. If ok is false, it
// has sent the response.
func (a *api) throttle(r route, w http.ResponseWriter, req *http.Request) (leave func(), ok bool) {
	if id, inner := starling.IdentityFrom(req.Context()); a.Limiter == nil || r.unlimited() || inner && id.Has(starling.RoleServer) {
		return func() {}, true
	}
	addr := networkOf(originOf(req).Addr)
	p, e := a.Limiter.enter(a.rateLimitKey(r, req, addr), addr, r.method != http.MethodGet && !r.reads)
	if e == nil {
		if p.delay > 0 && retry.Sleep(req.Context(), p.delay) != nil {
			p.leave()
			writeProblem(w, a.problem(r, req.Context().Err()))
			return nil, false
		}
		return a.awaitTurn(r, req, p), true
	}
	if e.first {
		a.Logger.Warn("limiting a caller", "reason", e.detail, "addr", addr, "request", r.id)
	}
	if e.again {
		if a.held.Add(1) <= maxHeld {
			_ = retry.Sleep(req.Context(), holdRefusal) // ends early on disconnect or shutdown
		}
		a.held.Add(-1)
	}
	w.Header().Set("Retry-After", strconv.Itoa(int(math.Ceil(e.wait.Seconds()))))
	writeProblem(w, &Problem{
		Status: http.StatusTooManyRequests, Kind: "rate_limited", Detail: e.detail,
		Hint: "the request was not processed: retry after the time in Retry-After; operators set the limits in server.rate_limits",
	})
	return nil, false
}

// awaitTurn serializes the requests of a burst, except long-lived ones. It waits at most Patience, the timeout for
// finding a leader.
func (a *api) awaitTurn(r route, req *http.Request, p admission) (leave func()) {
	if p.turn == nil || r.stream || r.path == "/v1/events" || asked(req, "follow") || asked(req, "index") {
		return p.leave
	}
	select {
	case p.turn <- struct{}{}:
		return func() {
			<-p.turn
			p.leave()
		}
	case <-time.After(a.Patience):
	case <-req.Context().Done():
	}
	return p.leave
}

// rateLimitKey returns a request's rate limit key. Public routes are counted separately, so that a script with an
// expired token does not block sign-ins from its address.
func (a *api) rateLimitKey(r route, req *http.Request, addr string) counted {
	if _, secret, sent := strings.Cut(req.Header.Get("Authorization"), " "); sent && a.ACLEnabled {
		switch token, err := a.Access.Authenticate(strings.TrimSpace(secret)); {
		case err != nil: // authorize reports the error
		case token.Person != nil:
			return counted{"person", token.Person.Name}
		default:
			return counted{"token", token.ID}
		}
	}
	if r.role == "" {
		return counted{r.id + " from", addr}
	}
	return counted{"callers without a token at", addr}
}

// networkOf returns an IPv4 address unchanged, and for IPv6 the /64 prefix, which a host cannot choose.
func networkOf(addr string) string {
	ip, err := netip.ParseAddr(addr)
	if err != nil || ip.Unmap().Is4() {
		return addr
	}
	return netip.PrefixFrom(ip, 64).Masked().String()
}
