package view

import (
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestAddressesAreThoseAtWhichTheAppListens(t *testing.T) {
	const sure, unsure = "web answers at:", "If web listens on $PORT, it answers at:"
	for _, c := range []struct {
		spec                   starling.DeploySpec
		machine, heading, want string
	}{
		{starling.DeploySpec{}, "192.0.2.1", unsure, "192.0.2.1:80  m1"},
		{starling.DeploySpec{}, "2001:db8::1", unsure, "[2001:db8::1]:80  m1"},
		{starling.DeploySpec{Health: &starling.Health{Exec: []string{"true"}}}, "192.0.2.1", unsure, "192.0.2.1:80  m1"},
		{starling.DeploySpec{Health: &starling.Health{TCP: ":80"}}, "192.0.2.1", sure, "192.0.2.1:80  m1"},
		{starling.DeploySpec{Switch: starling.SwitchProxy, Proxy: &starling.Proxy{Protocol: starling.ProxyHTTP}}, "192.0.2.1", sure, "http://192.0.2.1:80  m1"},
		{starling.DeploySpec{ListenAddress: "0.0.0.0"}, "192.0.2.1", unsure, "192.0.2.1:80  m1"},
		{starling.DeploySpec{ListenAddress: "192.0.2.9"}, "192.0.2.1", unsure, "192.0.2.9:80  m1"},
		{starling.DeploySpec{ListenAddress: "127.0.0.1"}, "192.0.2.1", unsure, "127.0.0.1:80  m1 (only from that machine)"},
		{starling.DeploySpec{ListenAddress: "127.0.0.1"}, "127.0.0.2", unsure, "127.0.0.1:80  m1"},
	} {
		endpoints := []starling.Endpoint{{Machine: "m1", Address: c.machine, Port: 80, Health: starling.EndpointHealthy}}
		wantLines(t, Addresses(&starling.Deployment{App: "web"}, c.spec.Parts(), endpoints, "list"), c.heading, "  "+c.want)
	}
}

func TestAddressesListFiveHealthyEndpointsAtMost(t *testing.T) {
	parts := []starling.Part{{Process: "jobs"}, {Process: "api", Deploy: starling.DeploySpec{Switch: starling.SwitchProxy}}}
	good := starling.Endpoint{Machine: "m1", Process: "api", Address: "host", Port: 80, Health: starling.EndpointHealthy}
	unknown, portless, ailing := good, good, good
	unknown.Process, portless.Port, ailing.Health = "gone", 0, starling.EndpointAiling
	for _, c := range []struct {
		endpoints, healthy, shown int
		end                       string
	}{{1, 1, 1, ""}, {1, 2, 1, "  for other machines: list\n"}, {5, 5, 5, ""}, {6, 9, 5, "  and 1 more: list\n"}} {
		endpoints := append(slices.Repeat([]starling.Endpoint{good}, c.endpoints), unknown, portless, ailing)
		d := &starling.Deployment{App: "web", Machines: starling.Counts{Healthy: c.healthy}}
		wantText(t, Addresses(d, parts, endpoints, "list"), "web answers at:\n"+strings.Repeat("  host:80  m1 api\n", c.shown)+c.end)
		wantText(t, Addresses(d, parts, endpoints[c.endpoints:], "list"), "")
	}
}

func TestURLsOfTheIngress(t *testing.T) {
	wantText(t, URLs(nil), "")
	wantLines(t, URLs([]starling.IngressRoute{{Host: "a.example\a"}, {Host: "b.example"}}), "Through the ingress:", "  https://a.example", "  https://b.example")
}

func TestDoubtsSayWhoGetsNoVisitors(t *testing.T) {
	got := Doubts([]starling.Endpoint{
		{Machine: "m1", GetsVisitors: true}, {Machine: "m2", Doubt: starling.DoubtCrashed},
		{Machine: "m3", Doubt: starling.DoubtRejected}, {Machine: "m4", Process: "api", Doubt: starling.DoubtSlow, GetsVisitors: true},
	})
	want := "warning: m3 gets no visitors, because it has not switched back from a release that was rejected\n" +
		"warning: m4 api gets visitors only for lack of a better machine: it does not answer in time\n"
	if got != want {
		t.Error(got)
	}
}
