package ingress

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func apply(a *starling.App, second int64, hosts ...string) *starling.App {
	a.Deploy.Hosts = hosts
	a.ClaimHosts(a.HostsAt, time.Unix(second, 0))
	return a
}

func TestTheEarlierClaimStays(t *testing.T) {
	a, z := apply(&starling.App{Name: "a"}, 2, "x", "y"), apply(&starling.App{Name: "z"}, 1, "x")
	apps := []*starling.App{a, z}
	want := func(routes string) {
		t.Helper()
		if got := fmt.Sprint(ClaimsOf(apps).Routes(apps)); got != routes {
			t.Errorf("got %s, want %s", got, routes)
		}
	}
	apply(z, 3, "x", "y")
	want("[{y a web} {x z web}]")
	apply(apply(z, 4), 5, "x")
	want("[{x a web} {y a web}]")
}

func TestTheFirstNameWinsATie(t *testing.T) {
	a, z := apply(&starling.App{Name: "a"}, 1, "x"), apply(&starling.App{Name: "z"}, 1, "x")
	for _, apps := range [][]*starling.App{{a, z}, {z, a}} {
		if got := fmt.Sprint(ClaimsOf(apps).Routes(apps)); got != "[{x a web}]" {
			t.Error(got)
		}
	}
	if got := fmt.Sprint(Claims{}.Routes([]*starling.App{z})); got != "[{x z web}]" {
		t.Errorf("without a claim: %s", got)
	}
}

func TestAConflictNamesTheOwnerUnlessThatIsPrivate(t *testing.T) {
	late, early := apply(&starling.App{Name: "late"}, 2, "own", "x"), apply(&starling.App{Name: "early"}, 1, "x")
	claims := ClaimsOf([]*starling.App{late, early})
	for private, owner := range map[string]string{"": "app early", "late": "app early", "early": "a private app", "early late": "a private app"} {
		privacyKey := func(app string) string {
			if slices.Contains(strings.Fields(private), app) {
				return "key of " + app
			}
			return ""
		}
		want := []starling.Warning{{
			Kind: starling.WarningHostConflict, Subject: "late", Hint: "remove the name from the hosts of one of them",
			Text: "app late gets no requests for x, which " + owner + " claimed earlier",
		}}
		if got := claims.Warnings(late, privacyKey); !slices.Equal(got, want) {
			t.Errorf("private apps %q: got %v, want %v", private, got, want)
		}
		if got := claims.Warnings(early, privacyKey); got != nil {
			t.Errorf("the owner is warned: %v", got)
		}
	}
}

func TestMergePrefersConfirmedAddresses(t *testing.T) {
	unconfirmed := rpc.Pool{Addresses: []string{"u"}, Unconfirmed: true}
	for want, pools := range map[string][]rpc.Pool{
		"{[a b c] false}": {{Addresses: []string{"b", "c"}}, unconfirmed, {Addresses: []string{"a", "b"}}},
		"{[u] true}":      {{}, unconfirmed},
		"{[] true}":       nil,
	} {
		if got := poolText(Merge(pools)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestTraefikConfiguration(t *testing.T) {
	routes, lookups := []starling.IngressRoute{{Host: "x.example", App: "a", Process: "web"}, {Host: "y", App: "a", Process: "web"}}, 0
	got, err := json.Marshal(Traefik(nil, routes, func(r starling.IngressRoute) rpc.Pool {
		lookups++
		return rpc.Pool{Addresses: []string{r.App + ":1", r.Process + ":2"}}
	}))
	want := strings.NewReplacer("\n", "", "\t", "", "GRPC", " \\u0026\\u0026 HeaderRegexp(`Content-Type`, `^application/grpc($|[+;])`)").Replace(`{"http":{
		"routers":{
			"x_example":{"rule":"Host(\"x.example\")","service":"a_web_http","middlewares":["starling"]},
			"x_example__grpc":{"rule":"Host(\"x.example\")GRPC","service":"a_web_h2c","middlewares":["starling"]},
			"y":{"rule":"Host(\"y\")","service":"a_web_http","middlewares":["starling"]},
			"y__grpc":{"rule":"Host(\"y\")GRPC","service":"a_web_h2c","middlewares":["starling"]}},
		"services":{
			"a_web_h2c":{"loadBalancer":{"servers":[{"url":"h2c://a:1"},{"url":"h2c://web:2"}],"serversTransport":"starling-direct-grpc"}},
			"a_web_http":{"loadBalancer":{"servers":[{"url":"http://a:1"},{"url":"http://web:2"}],"serversTransport":"starling-single-use"}}},
		"middlewares":{"starling":{"retry":{"attempts":10,"initialInterval":"100ms"}}},
		"serversTransports":{
			"starling":{"forwardingTimeouts":{"dialTimeout":"3s","pingTimeout":"15s","readIdleTimeout":"15s"},"maxIdleConnsPerHost":200},
			"starling-direct-grpc":{"forwardingTimeouts":{"dialTimeout":"3s"},"maxIdleConnsPerHost":200},
			"starling-single-use":{"forwardingTimeouts":{"dialTimeout":"3s"},"maxIdleConnsPerHost":-1}}}}`)
	if err != nil || string(got) != want || lookups != 2 {
		t.Errorf("after %d lookups: %v\ngot  %s\nwant %s", lookups, err, got, want)
	}
}

func TestNamesStayText(t *testing.T) {
	for _, host := range []string{"a`) || PathPrefix(`/", `a")`, "*.a", "A.b", "a:80", "a.", "", "a\n", "10.0.0.1", "{{a}}"} {
		a := apply(&starling.App{Name: "a"}, 1, host)
		if a.SetDefaults(); !strings.Contains(fmt.Sprint(a.Validate()), "not a DNS name") {
			t.Errorf("%q: %v", host, a.Validate())
		}
	}
	c := Traefik(nil, []starling.IngressRoute{{Host: `a")`}}, func(starling.IngressRoute) rpc.Pool { return rpc.Pool{} })
	if rule := c.HTTP.Routers[`a")`].Rule; rule != `Host("a\")")` {
		t.Error(rule)
	}
}

func TestOnlyConnectionsToTheHTTPProxyAreKept(t *testing.T) {
	check := &starling.Health{HTTP: "http://127.0.0.1:$PORT/"}
	app := apply(&starling.App{Name: "a", Deploy: starling.DeploySpec{Processes: map[string]starling.Process{
		"web":    {Switch: starling.SwitchProxy, Health: check},
		"tcp":    {Switch: starling.SwitchProxy, Hosts: []string{"y"}},
		"direct": {Health: check, Hosts: []string{"z"}},
	}}}, 1, "x")
	c := Traefik(ClaimsOf([]*starling.App{app}), app.Routes(), func(starling.IngressRoute) rpc.Pool { return rpc.Pool{} })
	for name, want := range map[string]string{"a_web_http": shared, "a_tcp_http": singleUse, "a_direct_http": singleUse, "a_web_h2c": shared, "a_direct_h2c": directGRPC} {
		if got := c.HTTP.Services[name].LoadBalancer.Transport; got != want {
			t.Errorf("%s uses %q, want %s", name, got, want)
		}
	}
}

func TestStickySessionsNeedHosts(t *testing.T) {
	app := &starling.App{Name: "a", Deploy: starling.DeploySpec{Run: []string{"./web"}, Port: 80, Sticky: true}}
	if app.SetDefaults(); !strings.Contains(fmt.Sprint(app.Validate()), "needs hosts") {
		t.Error(app.Validate())
	}
	c := Traefik(ClaimsOf([]*starling.App{apply(app, 1, "x")}), app.Routes(), func(starling.IngressRoute) rpc.Pool { return rpc.Pool{} })
	if got := fmt.Sprint(c.HTTP.Services["a_web_http"].LoadBalancer.Sticky); got != "map[cookie:map[httpOnly:true sameSite:none secure:true]]" || app.Validate() != nil {
		t.Error(got, app.Validate())
	}
	app.Deploy.Sticky = false
	c = Traefik(ClaimsOf([]*starling.App{app}), app.Routes(), func(starling.IngressRoute) rpc.Pool { return rpc.Pool{} })
	if got := c.HTTP.Services["a_web_http"].LoadBalancer.Sticky; got != nil {
		t.Errorf("without the setting: %v", got)
	}
}
