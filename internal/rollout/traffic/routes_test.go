package traffic

import (
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestRouteIsTheMethodAndThreeSegmentsWithoutDigits(t *testing.T) {
	for requests, same := range map[[2]string]bool{
		{"GET /a", "POST /a"}:            false,
		{"GET /a/b/c", "GET /a/b/d"}:     false,
		{"GET /a/b/c/d", "GET /a/b/c/e"}: true,
		{"GET /item/1", "GET /item/x2"}:  true,
		{"GET /item", "GET /item/1"}:     false,
	} {
		route := func(request string) Route {
			method, path, _ := strings.Cut(request, " ")
			return RouteOf(method, path)
		}
		if got := route(requests[0]) == route(requests[1]); got != same {
			t.Errorf("%q: the same route: %t", requests, got)
		}
	}
}

func TestRequestIsCountedByItsRoutesHistory(t *testing.T) {
	const ms = time.Millisecond
	earlier := map[rune]Request{
		'.': {Route: 1, Latency: 100 * ms}, 'f': {Route: 1, Latency: ms}, 'x': {Route: 1, Result: Failed}, 'o': {Route: 2}, 'p': {Route: 3},
	}
	for name, c := range map[string]struct {
		before string
		Request
		want counts
	}{
		"4xx of a served route":   {".", Request{Result: ClientError}, refusals(1)},
		"404 of a served route":   {".", Request{Result: Unrecognized}, notFound(1)},
		"4xx of a failed route":   {"x", Request{Result: ClientError}, scans(1)},
		"404 of an unknown route": {"o", Request{Result: Unrecognized}, scans(1)},
		"another release's file":  {"", Request{Result: Foreign}, counts{Requests: 1, Foreign: 1}},
		"a timeout":               {"", Request{Result: TimedOut}, timeouts(1)},
		"the client left":         {"", Request{Result: Canceled}, counts{Requests: 1, Canceled: 1}},
		"it left during a reply":  {".....", Request{Result: Incomplete}, counts{Requests: 1, Canceled: 1, UsualLatency: 1}},

		"four failures before": {"xxxx", Request{Result: Failed}, failures(1)},
		"five failures before": {"xxxxx", Request{Result: Failed}, counts{Requests: 1, Errors: 1, UsualErrors: 1}},
		"and then a success":   {"xxxxx.", Request{Result: Failed}, failures(1)},

		"a tenth slower":          {".....", Request{Latency: 115 * ms}, counts{Requests: 1, UsualLatency: 1}},
		"a third slower":          {".....", Request{Latency: 135 * ms}, counts{Requests: 1}},
		"2 ms slower":             {"fffff", Request{Latency: 3 * ms}, counts{Requests: 1, UsualLatency: 1}},
		"no meaningful latency":   {".....", Request{Latency: -1}, counts{Requests: 1}},
		"four latencies before":   {"....", Request{}, counts{Requests: 1}},
		"a new kind of request":   {"ooooopppp", Request{Latency: time.Minute}, counts{Requests: 1, UsualLatency: 1}},
		"half of all were rare":   {"ooooopppp.", Request{Latency: time.Minute}, counts{Requests: 1}},
		"a probe":                 {"", Request{Probe: true, Result: Incomplete}, counts{Probes: 1}},
		"a failed probe":          {".", Request{Probe: true, Result: Failed}, counts{Probes: 1, FailedProbes: 1}},
		"a probe that gets 404":   {".", Request{Probe: true, Result: Unrecognized}, counts{Probes: 1, FailedProbes: 1, UnrecognizedProbes: 1}},
		"a guess at a probe path": {"", Request{Probe: true, Result: Unrecognized}, counts{}},
	} {
		var routes Routes
		for _, q := range c.before {
			routes.Count(new(counts), "old", earlier[q])
		}
		var got counts
		c.Route = 1
		routes.Count(&got, "new", c.Request)
		if got.Latency = nil; !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestRouteIsServedOnceAnyReleaseHasServedIt(t *testing.T) {
	var routes Routes
	routes.Count(new(counts), "old", Request{Route: 1})
	routes.Count(new(counts), "new", Request{Route: 1, Result: Failed})
	routes.Count(new(counts), "new", Request{Route: 2, Result: Failed})
	if once, never := routes.Served("next", 1), routes.Served("next", 2); !once || never {
		t.Errorf("served once: %t; never: %t", once, never)
	}
}
