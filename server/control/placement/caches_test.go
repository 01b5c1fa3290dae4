package placement

import (
	"errors"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control/internal/teststate"
)

func TestWANBytesAreChargedToTheGoalThatMovedThem(t *testing.T) {
	b := NewCacheBoard()
	b.SetMembers([]starling.Node{teststate.Node("us", "c1", starling.RoleCache)})
	art := starling.DigestOf([]byte("v1"))
	placed := false
	say := func(wan int64) {
		t.Helper()
		if err := b.Record(rpc.CacheReport{Name: "c1", Holds: []rpc.CacheHold{{Artifact: art, WANBytes: wan}}}, time.Unix(1, 0)); err != nil {
			t.Fatal(err)
		}
	}
	goal := func(seq uint64) *starling.Goal {
		g := &starling.Goal{App: "web", Artifact: art, Generation: starling.Generation{Epoch: 1, Sequence: seq}}
		b.KeepGoals([]*starling.Goal{g}, func(starling.Digest) bool { return placed })
		return g
	}
	g1 := goal(1)
	say(70)
	say(100)
	if n := b.WANBytes(g1); n != 100 {
		t.Errorf("the first deployment moved %d bytes, want 100", n)
	}
	placed = true
	g2 := goal(2) // a rollback to what is here
	if n := b.WANBytes(g2); n != 0 {
		t.Errorf("the rollback moved %d bytes", n)
	}
	say(130)
	if n := b.WANBytes(g2); n != 30 {
		t.Errorf("30 bytes more make %d", n)
	}
	say(0) // the cache began anew
	if n := b.WANBytes(g2); n != 0 {
		t.Errorf("after a restart of the cache: %d", n)
	}
	if err := b.Record(rpc.CacheReport{Name: "c2"}, time.Unix(1, 0)); !errors.Is(err, starling.ErrNotFound) {
		t.Errorf("a cache that gossip does not know: %v", err)
	}
}

func TestACacheMayHoldEveryReleaseOfTenThousandApps(t *testing.T) {
	b := NewCacheBoard()
	b.SetMembers([]starling.Node{teststate.Node("us", "c1", starling.RoleCache)})
	holds, caches := make([]rpc.CacheHold, 10_000*20), []string{"c1"}
	for i := range holds {
		holds[i] = rpc.CacheHold{Artifact: starling.Digest{byte(i >> 16), byte(i >> 8), byte(i)}, Complete: true, Caches: caches}
	}
	if err := b.Record(rpc.CacheReport{Name: "c1", Holds: holds}, time.Unix(1, 0)); err != nil || !b.covered(holds[len(holds)-1].Artifact, 1) {
		t.Errorf("the last artifact is not placed: %v", err)
	}
}

func TestAHoldNamesAtMost256Caches(t *testing.T) {
	b := newLeader(t, "a").caches
	for n, refused := range map[int]bool{256: false, 257: true} {
		for _, h := range []rpc.CacheHold{{Caches: make([]string, n)}, {Substitutes: make([]string, n)}} {
			if err := b.Record(rpc.CacheReport{Name: "a", Holds: []rpc.CacheHold{h}}, time.Unix(1, 0)); starling.IsInvalid(err) != refused {
				t.Errorf("%d caches and %d substitutes: %v", len(h.Caches), len(h.Substitutes), err)
			}
		}
	}
}

func TestBytesFromOtherRegionsAreSummed(t *testing.T) {
	l := newLeader(t, "a", "b")
	l.report(0, holds(rpc.CacheHold{WANBytes: 30}), holds(rpc.CacheHold{WANBytes: 12}))
	if n := l.caches.FetchedFromRegions(starling.Digest{1}); n != 42 {
		t.Errorf("%d bytes", n)
	}
}
