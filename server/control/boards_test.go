package control

import (
	"errors"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestWANBytesAreChargedToTheGoalThatMovedThem(t *testing.T) {
	b := newCacheBoard()
	b.setMembers([]starling.Node{node("us", "c1", starling.RoleCache)})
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
		b.keepGoals([]*starling.Goal{g}, func(starling.Digest) bool { return placed })
		return g
	}
	g1 := goal(1)
	say(70)
	say(100)
	if n := b.wanBytes(g1); n != 100 {
		t.Errorf("the first deployment moved %d bytes, want 100", n)
	}
	placed = true
	g2 := goal(2) // a rollback to what is here
	if n := b.wanBytes(g2); n != 0 {
		t.Errorf("the rollback moved %d bytes", n)
	}
	say(130)
	if n := b.wanBytes(g2); n != 30 {
		t.Errorf("30 bytes more make %d", n)
	}
	say(0) // the cache began anew
	if n := b.wanBytes(g2); n != 0 {
		t.Errorf("after a restart of the cache: %d", n)
	}
	if err := b.Record(rpc.CacheReport{Name: "c2"}, time.Unix(1, 0)); !errors.Is(err, starling.ErrNotFound) {
		t.Errorf("a cache that gossip does not know: %v", err)
	}
}

func TestHomeBoardNeverGoesBack(t *testing.T) {
	b := newHomeBoard()
	at := time.Unix(100, 0)
	r := func(seq, revision uint64, staged int, peer int64) starling.RegionReport {
		return starling.RegionReport{
			Region: "eu", App: "web", Generation: starling.Generation{Epoch: 1, Sequence: seq}, Revision: revision,
			Counts: starling.Counts{Staged: staged}, Bytes: starling.Bytes{Peer: peer},
		}
	}
	b.Record(r(2, 5, 1, 100), at)
	b.Record(r(1, 9, 7, 0), at) // an older generation
	b.Record(r(2, 4, 7, 0), at) // an older revision
	b.Record(r(2, 5, 2, 40), at)
	got := b.Of("web")["eu"]
	if got.Counts.Staged != 2 || got.Bytes.Peer != 100 || got.Revision != 5 {
		t.Errorf("%+v", got)
	}
	b.Record(r(3, 1, 0, 0), at)
	if got = b.Of("web")["eu"]; got.Generation.Sequence != 3 || got.Bytes.Peer != 0 {
		t.Errorf("a new generation: %+v", got)
	}
	b.keep(nil)
	if len(b.Reports) != 0 {
		t.Error("an app without a deployment is remembered")
	}
}

func TestACacheMayHoldEveryReleaseOfTenThousandApps(t *testing.T) {
	b := newCacheBoard()
	b.setMembers([]starling.Node{node("us", "c1", starling.RoleCache)})
	holds, caches := make([]rpc.CacheHold, 10_000*20), []string{"c1"}
	for i := range holds {
		holds[i] = rpc.CacheHold{Artifact: starling.Digest{byte(i >> 16), byte(i >> 8), byte(i)}, Complete: true, Caches: caches}
	}
	if err := b.Record(rpc.CacheReport{Name: "c1", Holds: holds}, time.Unix(1, 0)); err != nil || !b.covered(holds[len(holds)-1].Artifact, 1) {
		t.Errorf("the last artifact is not placed: %v", err)
	}
}
