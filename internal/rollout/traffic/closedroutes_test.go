package traffic

import (
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestClosedRoutes(t *testing.T) {
	chat := RouteOf("GET", "/chat")
	requests := map[rune]Request{
		'.': {Route: chat},
		'4': {Route: chat, Result: ClientError},
		'5': {Route: chat, Result: Failed},
		'c': {Route: chat, Result: Canceled},
		'f': {Route: chat, Result: Foreign},
		'p': {Route: chat, Result: Failed, Probe: true},
		'W': {Route: chat, WebSocket: true, Upgraded: true},
		'w': {Route: chat, WebSocket: true},
		'o': {Route: RouteOf("GET", "/other")},
	}
	many := func(s string) string { return strings.Repeat(s, 20) }
	for _, c := range []struct {
		name, before, after string
		machines            int
		want                int64
	}{
		{"refused", many(".o"), many("4o"), 1, 16},
		{"failed", many(".o"), many("5o"), 1, 16},
		{"handshakes get the page of their path", many(".W"), many(".w"), 1, 16},
		{"handshakes work", many(".W"), many(".W"), 1, 0},
		{"never served", many("4o"), many("4o"), 1, 0},
		{"broken before the switch", many(".") + "55555", many("5"), 1, 0},
		{"mostly refused before", many("444444444."), many("4"), 1, 0},
		{"serves some", many("."), "." + many("4"), 1, 0},
		{"serves after a while", many("."), many("4") + ".", 1, 0},
		{"too few", many("."), "4444", 1, 0},
		{"no visitor is refused", many("."), many("cfp"), 1, 0},
		{"one machine of a large fleet", many("."), many("4"), 10_000, 0},
	} {
		var routes Routes
		var before, after counts
		for _, q := range c.before {
			routes.Count(&before, "v1", requests[q])
		}
		for _, q := range c.after {
			routes.Count(&after, "v2", requests[q])
		}
		reported := starling.ReleaseTraffic{Machines: c.machines, Recent: counts{}.Add(after).Since(counts{})}
		if got := ClosedRouteRequests(reported); got != c.want {
			t.Errorf("%s: %d requests to closed routes, want %d", c.name, got, c.want)
		}
	}
}

func TestClosedRouteChangesOnlyAVerdictsReason(t *testing.T) {
	verdictWith := func(closed int64) starling.MetricVerdict {
		a := NewAnalysis("v2", &starling.DeploySpec{Strategy: starling.Strategy{Traffic: &starling.TrafficAnalysis{}}})
		c, now := counts{Requests: 100, ClosedRoute: closed}, time.Unix(1, 0)
		a.Observe(map[string]*starling.TrafficReport{"eu": {Releases: []starling.ReleaseTraffic{{Deployment: "v2", Machines: 1, Total: c, Recent: c}}}, "us": nil}, now)
		return a.Verdict(Step{Regions: []string{"eu"}, Healthy: 1, Settled: true, Baked: true}, now)
	}
	want := verdictWith(0)
	want.Reason += "; warning: " + ClosedRouteText(7)
	if got := verdictWith(7); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
