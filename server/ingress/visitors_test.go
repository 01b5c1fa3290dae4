package ingress

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// endpoints reads words such as "healthy" and "ailing/slow". "stale" is healthy in a region that is silent.
func endpoints(words string) (list []starling.Endpoint) {
	for i, word := range strings.Fields(words) {
		health, doubt, _ := strings.Cut(word, "/")
		e := starling.Endpoint{Address: "::1", Port: i, Health: starling.EndpointHealth(health), Doubt: starling.EndpointDoubt(doubt)}
		if health == "stale" {
			e.Health, e.StaleSince = starling.EndpointHealthy, time.Unix(1, 0)
		}
		list = append(list, e)
	}
	return list
}

func TestWhoGetsVisitors(t *testing.T) {
	for given, want := range map[string]string{ // a star marks those that get visitors
		"healthy ailing silent healthy":           "healthy* ailing silent healthy*",
		"healthy healthy/slow healthy/rejected":   "healthy* ailing ailing",
		"healthy ailing/switching ailing/crashed": "healthy* ailing",
		"healthy/slow ailing/slow ailing":         "healthy* ailing* ailing",
		"healthy/rejected ailing/switching":       "healthy* ailing*",
		"ailing silent ailing/crashed":            "ailing silent* ailing*",
		"stale healthy/slow":                      "healthy* healthy*",
		"ailing":                                  "ailing",
	} {
		var got, addresses []string
		for _, e := range Choose(endpoints(given)) {
			if got = append(got, string(e.Health)); e.GetsVisitors {
				got[len(got)-1], addresses = string(e.Health)+"*", append(addresses, fmt.Sprint("[::1]:", e.Port))
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %v, want %s", given, got, want)
		}
		pool := Pools(endpoints(given))["web"]
		if fmt.Sprint(pool.Addresses) != fmt.Sprint(addresses) || strings.HasPrefix(given, "healthy ") && pool.Unconfirmed {
			t.Errorf("%s: the ingress gets %+v, and the endpoints say %v", given, pool, addresses)
		}
	}
}

func TestEachProcessHasAPoolOfItsListenAddresses(t *testing.T) {
	got := fmt.Sprint(Pools([]starling.Endpoint{
		{Address: "a", Port: 1, Health: starling.EndpointHealthy},
		{Address: "b", ListenAddress: "c", Port: 2, Process: "web", Health: starling.EndpointHealthy},
		{Address: "a", Port: 3, Process: "api", Health: starling.EndpointHealthy, Doubt: starling.DoubtSlow},
	}))
	if got != "map[api:{[a:3] true} web:{[a:1 c:2] false}]" {
		t.Error(got)
	}
}

func TestAnIngressThatStopsPollingIsNamed(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	var polls Polls
	for _, second := range []int64{0, 30, 60} {
		polls = polls.With("edge", at(second)).With("person", at(second/30*31))
	}
	for second, want := range map[int64]int{119: 0, 120: 1, 100_000: 1} {
		if got := polls.Warnings(at(second)); len(got) != want || want > 0 && got[0].Subject != "edge" {
			t.Errorf("at %d s: %+v", second, got)
		}
	}
	if got := polls.With("edge", at(500)).Ages(at(505)); len(got) != 1 || got["edge"] != 5*time.Second {
		t.Errorf("after its return: %v", got)
	}
	for second, want := range map[int64]int{3659: 1, 3660: 0} {
		if got := polls.With("successor", at(second)).Warnings(at(second)); len(got) != want {
			t.Errorf("another ingress polls at %d s: %+v", second, got)
		}
	}
	for i := range 2 * maxIngresses {
		polls = polls.With(fmt.Sprint(i), at(70))
	}
	if polls = polls.With("edge", at(71)); len(polls) != maxIngresses || !polls["edge"].At.Equal(at(71)) {
		t.Errorf("%d clients, and edge has %+v", len(polls), polls["edge"])
	}
}

func TestOnlyUnseenAddressesAreInherited(t *testing.T) {
	before := map[string]rpc.Pool{"web": {Addresses: []string{"heard", "silent"}}, "api": {Addresses: []string{"silent"}}, "job": {Addresses: []string{"heard"}}}
	pools := map[string]rpc.Pool{"web": {Addresses: []string{"heard"}}, "job": {Addresses: []string{"heard"}}}
	if before = Inherit(pools, before); fmt.Sprint(pools) != "map[api:{[silent] true} job:{[heard] false} web:{[heard] false}]" {
		t.Errorf("after the election: %v", pools)
	}
	clear(pools)
	if Inherit(pools, before); fmt.Sprint(pools) != "map[api:{[silent] true} web:{[silent] true}]" {
		t.Errorf("after a drain of the machine that was heard: %v", pools)
	}
}
