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
		pool := Pools(endpoints(given), "")["web"]
		if fmt.Sprint(pool.Addresses) != fmt.Sprint(addresses) || strings.HasPrefix(given, "healthy ") && pool.Unconfirmed {
			t.Errorf("%s: the ingress gets %+v, and the endpoints say %v", given, pool, addresses)
		}
	}
}

func TestEachProcessHasAPoolOfItsListenAddresses(t *testing.T) {
	got := poolsText(Pools([]starling.Endpoint{
		{Address: "a", Port: 1, Health: starling.EndpointHealthy},
		{Address: "b", ListenAddress: "c", Port: 2, Process: "web", Health: starling.EndpointHealthy},
		{Address: "a", Port: 3, Process: "api", Health: starling.EndpointHealthy, Doubt: starling.DoubtSlow},
	}, ""))
	if got != "map[api:{[a:3] true} web:{[a:1 c:2] false}]" {
		t.Error(got)
	}
}

func TestAnIngressThatStopsPollingIsNamed(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	var polls Polls
	for i := range int64(minPolls) {
		polls = polls.With("edge", at(60-30*(minPolls-1-i)))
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

func TestOnlySteadyPollsMakeAnIngress(t *testing.T) {
	for name, c := range map[string]struct {
		polls    int
		gap      time.Duration
		warnings int
	}{
		"three calls by hand":     {3, 5 * time.Second, 0},
		"a shell loop":            {100, 50 * time.Millisecond, 0},
		"an occasional call":      {100, 31 * time.Second, 0},
		"Traefik's default":       {12, 5 * time.Second, 1},
		"Traefik, twice a second": {60, 500 * time.Millisecond, 1},
	} {
		var polls Polls
		now := time.Unix(0, 0)
		for range c.polls {
			now = now.Add(c.gap)
			polls = polls.With("client", now)
		}
		if got := polls.Warnings(now.Add(2 * time.Minute)); len(got) != c.warnings {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestOnlyUnseenAddressesAreInherited(t *testing.T) {
	before := map[string]rpc.Pool{"web": {Addresses: []string{"heard", "silent"}}, "api": {Addresses: []string{"silent"}}, "job": {Addresses: []string{"heard"}}}
	pools := map[string]rpc.Pool{"web": {Addresses: []string{"heard"}}, "job": {Addresses: []string{"heard"}}}
	if before = Inherit(pools, before); poolsText(pools) != "map[api:{[silent] true} job:{[heard] false} web:{[heard] false}]" {
		t.Errorf("after the election: %v", pools)
	}
	clear(pools)
	if Inherit(pools, before); poolsText(pools) != "map[api:{[silent] true} web:{[silent] true}]" {
		t.Errorf("after a drain of the machine that was heard: %v", pools)
	}
}

func poolText(p rpc.Pool) string { return fmt.Sprintf("{%v %t}", p.Addresses, p.Unconfirmed) }

func poolsText(pools map[string]rpc.Pool) string {
	texts := map[string]string{}
	for process, p := range pools {
		texts[process] = poolText(p)
	}
	return fmt.Sprint(texts)
}

func TestVisitorsStayOnOneMachineOnlyWhileReleasesDiffer(t *testing.T) {
	now := time.Unix(1000, 0)
	rollout := starling.Goal{Deployment: "b", Artifact: starling.Digest{2}, Previous: starling.Digest{1}, Stage: starling.StageActivate, Deadline: now.Add(time.Second)}
	staging, ended, restart := rollout, rollout, rollout
	staging.Stage, ended.Deadline, restart.Artifact = starling.StageFetch, now, rollout.Previous
	for name, c := range map[string]struct {
		goal    starling.Goal
		regions string // the release of each machine
		cookie  bool
	}{
		"before the rollout":                {staging, "aaa", false},
		"before the first switch":           {rollout, "aaa", true},
		"between waves":                     {rollout, "baa", true},
		"after the last switch":             {rollout, "bbb", false},
		"the only machine":                  {rollout, "a", false},
		"a restart begins":                  {restart, "aaa", false},
		"no machine could switch":           {ended, "aaa", false},
		"a machine was left behind":         {ended, "bba", true},
		"another region is behind":          {ended, "bb aa", true},
		"another region has no machines":    {ended, "bb ", false},
		"a region has yet to begin its own": {rollout, "b a", true},
	} {
		var pools []rpc.Pool
		for i, releases := range strings.Split(c.regions, " ") {
			var list []starling.Endpoint
			for j, release := range releases {
				list = append(list, starling.Endpoint{Address: fmt.Sprint(i, "-", j), Port: 80, Health: starling.EndpointHealthy, Release: string(release)})
			}
			pools = append(pools, Pools(list, Arriving(&c.goal, now))["web"])
		}
		services := Traefik(nil, []starling.IngressRoute{{Host: "x", App: "a", Process: "web"}}, func(starling.IngressRoute) rpc.Pool { return Merge(pools) }).HTTP.Services
		if got := services["a_web_http"].LoadBalancer.Sticky != nil; got != c.cookie || services["a_web_h2c"].LoadBalancer.Sticky != nil {
			t.Errorf("%s: %+v", name, services)
		}
	}
}
