package placement

import (
	"maps"
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestStateOfTheCopies(t *testing.T) {
	type state struct {
		complete, anyFailing, refillFailed bool
		failedCache                        string
	}
	noRefill := holds(rpc.CacheHold{RefillFailed: true})
	for name, c := range map[string]struct {
		a, b rpc.CacheReport
		dead string
		want state
	}{
		"complete":                  {a: whole, b: whole, want: state{complete: true}},
		"one is fetching":           {a: whole, b: begun},
		"one has failed":            {a: begun, b: failed, want: state{anyFailing: true, failedCache: "b"}},
		"complete, after a problem": {a: whole, b: holds(rpc.CacheHold{Complete: true, Problem: "slow"}), want: state{complete: true, anyFailing: true}},
		"a refill has failed":       {a: whole, b: noRefill, want: state{anyFailing: true, refillFailed: true}},
		"the same at a dead cache":  {a: begun, b: noRefill, dead: "b", want: state{anyFailing: true}},
	} {
		l := newLeader(t, "a", "b")
		l.report(0, c.a, c.b)
		l.allLiveBut(c.dead)
		got := state{complete: l.caches.Complete(starling.Digest{1}), anyFailing: l.caches.AnyFailing(), refillFailed: len(l.caches.FailedRefills()) > 0}
		if got.failedCache, _ = l.caches.Failure(starling.Digest{1}); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

func TestArrivalsAreTakenOnce(t *testing.T) {
	l := newLeader(t, "a")
	expect := func(when string, want map[starling.Digest]bool) {
		t.Helper()
		if got := l.caches.TakeArrivals(); !maps.Equal(got, want) {
			t.Errorf("%s: %v, want %v", when, got, want)
		}
	}
	l.caches.NotePush(starling.Digest{1})
	expect("before anybody takes them", nil)
	l.report(0, whole)
	expect("completed", map[starling.Digest]bool{{1}: false})
	l.report(0, begun)
	expect("begun again", nil)
	l.caches.NotePush(starling.Digest{1})
	l.report(0, whole)
	expect("pushed, and then completed", map[starling.Digest]bool{{1}: true})
}
