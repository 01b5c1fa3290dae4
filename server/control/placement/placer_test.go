package placement

import (
	"fmt"
	"slices"
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func TestPlacementFollowsTheWantsAndTheCaches(t *testing.T) {
	l := newLeader(t, "a", "b")
	placed, lost := raftfsm.ArtifactPlaced{Artifact: starling.Digest{1}}, raftfsm.ArtifactPlaced{Artifact: starling.Digest{1}, Lost: true}
	expect := func(when string, want ...raftfsm.ArtifactPlaced) {
		t.Helper()
		for range 2 { // a decision is repeated until it is committed
			if got := l.round(); !slices.Equal(got, want) {
				t.Fatalf("%s: decided %v, want %v", when, got, want)
			}
		}
		for _, decision := range want {
			l.Must(raftfsm.TypeArtifactPlaced, decision)
		}
		if got := l.round(); len(got) > 0 {
			t.Fatalf("%s: decided %v after the commit", when, got)
		}
	}
	l.report(0, whole, whole)
	expect("held, but not wanted")
	l.setGoals(goalOf("web", 1))
	expect("held and wanted", placed)
	l.Must(raftfsm.TypeArtifactPlaced, lost)
	expect("marked as lost, but held", placed)
	l.report(0, begun, whole)
	expect("one cache has lost it")
	l.report(0, begun, begun)
	expect("both have lost it", lost)
	l.report(0, whole, whole)
	expect("refilled", placed)

	l.report(0, holds(rpc.CacheHold{ChunksTotal: 9, Caches: []string{"a"}}))
	expect("one cache has lost it, and sees no other")
	l.allLiveBut("b")
	l.allLiveBut("b")
	expect("the other has died", lost)
	l.allLiveBut()
	l.report(0, whole, whole)
	expect("both are back", placed)
	l.setGoals(goalOf("web", 2))
	expect("no longer wanted", lost)
}

func TestEachArtifactIsPlacedOnce(t *testing.T) {
	l := newLeader(t, "a")
	var report rpc.CacheReport
	var want []raftfsm.ArtifactPlaced
	for n := byte(1); n <= 20; n++ {
		l.setGoals(goalOf(fmt.Sprint("app", n), n))
		report.Holds = append(report.Holds, rpc.CacheHold{Artifact: starling.Digest{n}, Complete: true})
		want = append(want, raftfsm.ArtifactPlaced{Artifact: starling.Digest{n}})
	}
	l.report(0, report)
	if got := l.round(); !slices.Equal(got, want) {
		t.Errorf("decided %v", got)
	}
}
