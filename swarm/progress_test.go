package swarm

import (
	"testing"
	"time"
)

// only returns the one open request.
func (r *rig) only() Request {
	r.t.Helper()
	if len(r.open) != 1 {
		r.t.Fatalf("open requests: %v", r.open)
	}
	for q := range r.open {
		return q
	}
	return Request{}
}

func TestSlowTransferIsKeptUntilItStops(t *testing.T) {
	r := newRig(t, Config{})
	r.begin(blobA, 1, "slow", "other")
	r.hasAll("slow", blobA, 1)
	q := r.only()
	r.hasAll("other", blobA, 1)
	for bytes := int64(1); r.now < 5*firstGuess; bytes++ {
		r.pass(ProgressEvery)
		r.step(FetchProgress{Request: q, Bytes: bytes, Total: kib})
	}
	if r.only() != q {
		t.Fatal("a transfer that makes progress was replaced")
	}
	for stoppedAt := r.now; r.now <= stoppedAt+firstGuess; {
		r.pass(ProgressEvery)
		r.step(FetchProgress{Request: q, Bytes: 200, Total: kib})
	}
	if r.only().From != "other" {
		t.Error("a transfer that has stopped is still awaited")
	}
}

func TestRequestKeepsItsPlaceAtTheCacheUntilAPeerHasTheChunk(t *testing.T) {
	r := newRig(t, Config{})
	r.step(Origins{Names: []string{"cache"}})
	r.begin(blobA, 1)
	q := r.only()
	for r.now < 4*firstGuess {
		r.pass(ProgressEvery)
		r.step(FetchProgress{Request: q})
	}
	if _, cancelled := find[CancelFetch](r.seen); cancelled {
		t.Fatal("a queued request timed out")
	}
	r.step(PeerUp{Peer: "a"})
	r.hasAll("a", blobA, 1)
	r.step(FetchProgress{Request: q})
	if r.only().From != "a" {
		t.Error("the request still waits at the cache")
	}
}

func TestRunningTransferStaysAtTheCache(t *testing.T) {
	r := newRig(t, Config{})
	r.step(Origins{Names: []string{"cache"}})
	r.begin(blobA, 1)
	q := r.only()
	r.step(PeerUp{Peer: "a"})
	r.hasAll("a", blobA, 1)
	r.pass(time.Second)
	r.step(FetchProgress{Request: q, Bytes: 10, Total: kib})
	if r.only() != q {
		t.Error("bytes that had arrived were thrown away")
	}
}

// When even a dial takes a second, half a second of silence is no reason to ask a second peer.
func TestSlowResponsesStretchTheTimeouts(t *testing.T) {
	for dial, want := range map[time.Duration]int{time.Millisecond: 2, time.Second: 1} {
		r := newRig(t, Config{})
		r.step(Begin{Artifact: blobA, Chunks: equalChunks(1, kib)})
		r.step(Members{Artifact: blobA, Members: []Member{{Name: "self"}, {Name: "x"}, {Name: "y"}}})
		r.pass(dial)
		for _, peer := range []string{"x", "y"} {
			r.step(PeerUp{Peer: peer})
			r.hasAll(peer, blobA, 1)
		}
		r.pass(2 * firstDoubt)
		if len(r.open) != want {
			t.Errorf("after dials of %s, %d peers are asked", dial, len(r.open))
		}
	}
}
