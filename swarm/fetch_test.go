package swarm

import (
	"fmt"
	"testing"
	"time"
)

// numbered returns the names of n machines.
func numbered(n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprint("p", i))
	}
	return names
}

func TestCachesAreAskedOnceThreeNeighboursHaveAnswered(t *testing.T) {
	r := newRig(t, Config{})
	r.begin(blobA, 100, numbered(6)...)
	r.step(Origins{Names: []string{"cache"}})
	for i, peer := range numbered(3) {
		if r.has(peer, blobA, 100); (r.count(cacheReq) > 0) != (i == 2) {
			t.Errorf("after %d answers, %d requests are at the cache", i+1, r.count(cacheReq))
		}
	}
}

func TestEightMembersAskACacheForOneChunkEach(t *testing.T) {
	for members, want := range map[int]int{7: 2, 8: 1} {
		r := newRig(t, Config{})
		r.step(Origins{Names: []string{"cache"}})
		r.begin(blobA, 100, numbered(members-1)...)
		if r.pass(greetingWait); r.count(cacheReq) != want {
			t.Errorf("%d members: %d requests, want %d", members, r.count(cacheReq), want)
		}
	}
}

func TestSmallChunksArePipelinedFromTheStart(t *testing.T) {
	for bytes, want := range map[int]int{kib: 5, 1024 * kib: 2} {
		r := newRig(t, Config{})
		r.step(Begin{Artifact: blobA, Chunks: equalChunks(100, bytes)})
		for _, peer := range numbered(4) {
			r.step(PeerUp{Peer: peer})
			r.hasAll(peer, blobA, 100)
		}
		for _, peer := range numbered(4) {
			r.got(from(peer))
		}
		if len(r.open) != want {
			t.Errorf("chunks of %d bytes: %d requests, want %d", bytes, len(r.open), want)
		}
	}
}

func TestFourTimeoutsStopFurtherRequestsUntilAChunkArrives(t *testing.T) {
	for reason, want := range map[Reason]int{ReasonTimeout: 2, ReasonGone: 6} {
		r := newRig(t, Config{})
		r.begin(blobA, 100, numbered(6)...)
		for _, peer := range numbered(6) {
			r.hasAll(peer, blobA, 100)
		}
		for _, peer := range numbered(4) {
			r.fail(from(peer), reason)
		}
		if r.pass(400 * time.Millisecond); len(r.open) != want {
			t.Errorf("%s: %d requests, want %d", reason, len(r.open), want)
		}
		if r.got(from("p5")); len(r.open) < 6 {
			t.Errorf("%s: %d requests after a chunk", reason, len(r.open))
		}
	}
}

func TestASeedAsksForNothing(t *testing.T) {
	r := newRig(t, Config{})
	r.step(Begin{Artifact: blobA, Chunks: equalChunks(4, kib), Seed: true})
	r.step(PeerUp{Peer: "a"})
	if r.hasAll("a", blobA, 4); len(r.open) > 0 {
		t.Errorf("requests: %v", r.open)
	}
}
