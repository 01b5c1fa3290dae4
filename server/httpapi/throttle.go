package httpapi

import (
	"math"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// A caller that does not wait as it was told waits for its next refusal: answered at once, a loop would cost a core.
const (
	holdRefusal = time.Second
	maxHeld     = 4096 // refusals; more are answered at once
)

// unlimited reports whether a route is left out: probes must see the server as it is, an artifact is thousands of chunks, and
// webhooks have a turnstile.
func (r route) unlimited() bool {
	switch r.path {
	case "/healthz", "/readyz", pathChunk, "/v1/hooks/{name}":
		return true
	}
	return false
}

// throttle counts a request at the server that was called, before anything else is done for it. Unless ok it has answered.
func (a *api) throttle(r route, w http.ResponseWriter, req *http.Request) (leave func(), ok bool) {
	if id, inner := starling.IdentityFrom(req.Context()); a.Limiter == nil || r.unlimited() || inner && id.Has(starling.RoleServer) {
		return func() {}, true
	}
	addr := networkOf(originOf(req).Addr)
	p, e := a.Limiter.enter(a.countedAs(r, req, addr), addr, r.method != http.MethodGet && !r.reads)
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
			_ = retry.Sleep(req.Context(), holdRefusal) // cut short where the caller or the server goes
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

// awaitTurn has the requests of a burst served one at a time, but for those that stay open. None waits longer than for a leader.
func (a *api) awaitTurn(r route, req *http.Request, p pass) (leave func()) {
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

// countedAs says whose request it is. Open routes count apart, so that a script whose token has expired keeps nobody at its
// address from signing in.
func (a *api) countedAs(r route, req *http.Request, addr string) counted {
	if _, secret, sent := strings.Cut(req.Header.Get("Authorization"), " "); sent && a.ACLEnabled {
		switch token, err := a.Access.Authenticate(strings.TrimSpace(secret)); {
		case err != nil: // authorize tells it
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

// networkOf returns an IPv4 address as it is, and of an IPv6 address the 64 bits that a host cannot choose.
func networkOf(addr string) string {
	ip, err := netip.ParseAddr(addr)
	if err != nil || ip.Unmap().Is4() {
		return addr
	}
	return netip.PrefixFrom(ip, 64).Masked().String()
}
