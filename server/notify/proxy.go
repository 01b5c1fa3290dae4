package notify

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// resolveTimeout is short because hosts behind a proxy often have no DNS for outside names.
const resolveTimeout = 2 * time.Second

// numericHost matches hosts that resolvers read as an IPv4 address, such as 2130706433 and 0x7f.1.
var numericHost = regexp.MustCompile(`(^|\.)(0x[0-9a-f]*|[0-9]+)$`)

// router sends each request directly or through a proxy. The direct transport checks the address that it dials.
// The proxy is the operator's choice and may be anywhere, so for it the router checks the target beforehand.
type router struct {
	direct, proxied *http.Transport
	local           bool // no address is forbidden
	resolve         func(ctx context.Context, network, host string) ([]netip.Addr, error)
}

func newRouter(direct *http.Transport, proxy func(*http.Request) (*url.URL, error), local bool) *router {
	proxied := direct.Clone()
	proxied.Proxy, proxied.DialContext = proxy, (&net.Dialer{Timeout: dialWithin}).DialContext
	return &router{direct: direct, proxied: proxied, local: local, resolve: net.DefaultResolver.LookupNetIP}
}

// RoundTrip implements http.RoundTripper.
func (r *router) RoundTrip(req *http.Request) (*http.Response, error) {
	if proxy, err := r.proxied.Proxy(req); err == nil && proxy == nil {
		return r.direct.RoundTrip(req)
	}
	if !r.local && r.forbids(req.Context(), req.URL.Hostname()) {
		return nil, fmt.Errorf("%w: notifications to %s are not allowed", starling.ErrForbidden, req.URL.Hostname())
	}
	return r.proxied.RoundTrip(req) // which also reports a malformed proxy setting
}

// forbids reports whether a host is known to be forbidden. Names that only the proxy can resolve are left to the
// proxy's policy.
func (r *router) forbids(ctx context.Context, host string) bool {
	bad := func(a netip.Addr) bool { return forbidden(a.Unmap().WithZone("")) }
	host = strings.TrimSuffix(strings.ToLower(host), ".")
	if addr, err := netip.ParseAddr(host); err == nil {
		return bad(addr)
	}
	if numericHost.MatchString(host) || strings.HasSuffix(host, ".localhost") || slices.Contains([]string{"localhost", "metadata", "metadata.google.internal"}, host) {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	addrs, err := r.resolve(ctx, "ip", host)
	return err == nil && slices.ContainsFunc(addrs, bad)
}

// CloseIdleConnections is called by http.Client.
func (r *router) CloseIdleConnections() {
	r.direct.CloseIdleConnections()
	r.proxied.CloseIdleConnections()
}
