package ingress

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// TraefikConfig is a dynamic configuration for the HTTP provider of Traefik 3.
type TraefikConfig struct {
	HTTP struct {
		Routers     map[string]router  `json:"routers,omitempty"`
		Services    map[string]service `json:"services,omitempty"`
		Middlewares object             `json:"middlewares"`
		Transports  object             `json:"serversTransports"`
	} `json:"http"`
}

type object = map[string]any

type router struct {
	Rule        string   `json:"rule"`
	Service     string   `json:"service"`
	Middlewares []string `json:"middlewares"`
}

type service struct {
	LoadBalancer struct {
		Servers   []server `json:"servers,omitempty"`
		Transport string   `json:"serversTransport"`
		Sticky    object   `json:"sticky,omitempty"`
	} `json:"loadBalancer"`
}

type server struct {
	URL string `json:"url"`
}

const (
	// shared names the middleware of all routes, and the transport that keeps connections.
	shared = "starling"
	// singleUse names the transport with one connection for each request. A program that stops closes its HTTP/1 connections
	// without notice, and Traefik cannot repeat a POST that it has just sent on one.
	singleUse = "starling-single-use"
	// directGRPC names a transport that sends no pings. gRPC servers close a connection with too many, but the proxy answers them itself.
	directGRPC = "starling-direct-grpc"
	// rolloutCookie keeps a visitor on one machine while two releases serve, so that a page and its assets come from the same one.
	// It only names a machine, and must work without TLS too.
	rolloutCookie = "starling_rollout"
)

// Only gRPC goes to an app as HTTP/2, which other servers may not speak. Traefik tries the longer rule first.
var protocols = []struct {
	suffix, scheme, rule, withoutProxy string
	servesPages                        bool
}{
	{"", "http://", "", singleUse, true},
	{"__grpc", "h2c://", " && HeaderRegexp(`Content-Type`, `^application/grpc($|[+;])`)", directGRPC, false},
}

// Traefik configures routes. Each name has its own routers, so that one without a DNS record cannot block the certificates of others.
// Entry points and TLS are left to the static configuration.
func Traefik(claims Claims, routes []starling.IngressRoute, poolOf func(starling.IngressRoute) rpc.Pool) *TraefikConfig {
	c := new(TraefikConfig)
	c.HTTP.Routers, c.HTTP.Services = map[string]router{}, map[string]service{}
	// Traefik repeats only requests that it has not sent. That covers a machine that has failed since the last poll.
	c.HTTP.Middlewares = object{shared: object{"retry": object{"attempts": 10, "initialInterval": "100ms"}}}
	// A responseHeaderTimeout would also end the requests to a silent machine, but it would cut slow responses.
	timeouts := object{"dialTimeout": "3s"}
	c.HTTP.Transports = object{
		shared:     object{"maxIdleConnsPerHost": 200, "forwardingTimeouts": object{"dialTimeout": "3s", "readIdleTimeout": "15s", "pingTimeout": "15s"}},
		singleUse:  object{"maxIdleConnsPerHost": -1, "forwardingTimeouts": timeouts},
		directGRPC: object{"maxIdleConnsPerHost": 200, "forwardingTimeouts": timeouts},
	}
	for _, r := range routes {
		for _, p := range protocols {
			name := r.App + "_" + r.Process + "_" + strings.TrimSuffix(p.scheme, "://")
			c.HTTP.Routers[strings.ReplaceAll(r.Host, ".", "_")+p.suffix] = router{"Host(" + strconv.Quote(r.Host) + ")" + p.rule, name, []string{shared}}
			if _, exists := c.HTTP.Services[name]; !exists {
				app, pool := claims[r.Host], poolOf(r)
				s := newService(p.scheme, p.withoutProxy, pool.Addresses)
				if hasHTTPProxy(app, r.Process) {
					s.LoadBalancer.Transport = shared
				}
				if app != nil && app.Deploy.Sticky {
					s.LoadBalancer.Sticky = object{"cookie": object{"httpOnly": true, "sameSite": "none", "secure": true}} // or browsers withhold it from other sites' pages
				} else if pool.Mixed && len(pool.Addresses) > 1 && p.servesPages {
					s.LoadBalancer.Sticky = object{"cookie": object{"name": rolloutCookie, "httpOnly": true, "sameSite": "lax"}}
				}
				c.HTTP.Services[name] = s
			}
		}
	}
	return c
}

// hasHTTPProxy reports whether connections to the process's port outlast its releases.
func hasHTTPProxy(app *starling.App, process string) bool {
	return app != nil && slices.ContainsFunc(app.Deploy.Parts(), func(p starling.Part) bool {
		return cmp.Or(p.Process, starling.MainProcess) == process &&
			p.Deploy.Switch == starling.SwitchProxy && p.Deploy.ProxyProtocolOf("").Protocol == starling.ProxyHTTP
	})
}

func newService(scheme, transport string, addresses []string) (s service) {
	s.LoadBalancer.Transport = transport
	for _, address := range addresses {
		s.LoadBalancer.Servers = append(s.LoadBalancer.Servers, server{scheme + address})
	}
	return s
}
