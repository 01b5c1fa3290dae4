package replica_test

import (
	"slices"
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/placement"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestPlacedFollowsTheCaches(t *testing.T) {
	nodes := []starling.Node{servertest.Node("us", "c1", starling.RoleCache), servertest.Node("us", "c2", starling.RoleCache)}
	b := servertest.NewBench(t, "us", nil, nodes...)
	b.App("web", nil)
	art := b.Artifact("v1")
	b.Submit("d1", "web", art, "eu")
	term := b.Elect()
	b.Look(term)
	hold := func(cache string, complete bool, done int, caches ...string) {
		t.Helper()
		err := term.State.Caches.Record(rpc.CacheReport{Name: cache, Holds: []rpc.CacheHold{{
			Artifact: art, Complete: complete, ChunksDone: done, ChunksTotal: 10, Caches: caches,
		}}}, term.Now())
		if err != nil {
			t.Fatal(err)
		}
		b.Look(term)
	}
	placed := func(want bool) {
		t.Helper()
		if got := b.FSM.View().Placed(art); got != want {
			t.Fatalf("placed %t, want %t", got, want)
		}
	}
	hold("c1", true, 10, "c1", "c2")
	placed(false) // c2 has not spoken
	hold("c2", true, 10, "c2")
	placed(false) // c2 computed its share alone
	hold("c2", true, 10, "c1", "c2")
	placed(true)
	b.Members.Set(append(nodes, servertest.Node("us", "c3", starling.RoleCache), servertest.Node("us", "s1", starling.RoleServer))...)
	b.Look(term)
	placed(true) // a cache more loses nothing
	for _, c := range []string{"c1", "c2", "c3"} {
		placed(true)
		hold(c, false, 0, "c1", "c2", "c3")
	}
	placed(false) // all disks are empty
	for _, c := range []string{"c1", "c2", "c3"} {
		hold(c, true, 10, "c1", "c2", "c3")
	}
	placed(true)

	// Once nobody wants it any more it may be evicted, and must not be promised.
	b.Must(raftfsm.TypeFinish, raftfsm.Finish{ID: "d1", Phase: starling.PhaseCancelled})
	b.Look(term)
	b.Look(term)
	placed(false)
}

func TestWants(t *testing.T) {
	b := servertest.OneRegion(t, 0)
	b.App("web", nil)
	term := b.Elect()
	first := b.Server.Caches.AwaitWants(t.Context(), term, 0, 0)
	b.Look(term)
	second := b.Server.Caches.AwaitWants(t.Context(), term, first.Index, 0)
	if second.Index == first.Index || second.Replicas != 1 || len(second.Wants) != 0 {
		t.Fatalf("the first list: %+v", second)
	}
	art := b.Artifact("v1")
	b.Submit("d1", "web", art)
	b.Look(term)
	w := b.Server.Caches.AwaitWants(t.Context(), term, second.Index, 0)
	if len(w.Wants) != 1 || w.Wants[0].Artifact != art || w.Wants[0].Priority < placement.WantUnderWay || len(w.Wants[0].Sources) != 0 {
		t.Fatalf("wants: %+v", w)
	}
	if base := w.Wants[0].Base; !base.IsZero() {
		t.Errorf("the first release follows %s", base.Short())
	}
	next := b.Artifact("v2")
	b.Submit("d2", "web", next)
	b.Look(term)
	w = b.Server.Caches.AwaitWants(t.Context(), term, w.Index, 0)
	if i := slices.IndexFunc(w.Wants, func(x rpc.Want) bool { return x.Artifact == next }); i < 0 || w.Wants[i].Base != art {
		t.Errorf("wants: %+v", w)
	}
	b.Members.Set(append(b.Members.Members(), servertest.Node("us", "c2", starling.RoleCache))...)
	b.Look(term)
	if w := b.Server.Caches.AwaitWants(t.Context(), term, w.Index, 0); w.Replicas != 2 {
		t.Fatalf("replicas %d, want 2", w.Replicas)
	}
}
