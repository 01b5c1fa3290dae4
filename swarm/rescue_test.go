package swarm

import (
	"testing"
	"time"
)

// sleepUntil sends only the Ticks that the peer asks for, until a fitting request is open or the peer asks for none.
func (r *rig) sleepUntil(fits func(Request) bool) {
	for r.count(fits) == 0 && r.now < time.Minute {
		var next time.Duration
		for _, e := range r.seen {
			if wake, ok := e.(WakeAt); ok {
				next = wake.At
			}
		}
		if next <= r.now {
			return
		}
		r.pass(next - r.now)
	}
}

func TestAMachineWithoutAShareWakesToAskTheCache(t *testing.T) {
	for caches, want := range []time.Duration{0: greetingWait, 1: time.Second} {
		r := newRig(t, Config{})
		r.step(Origins{Names: []string{"cache"}[:caches]})
		r.step(Begin{Artifact: blobA, Chunks: equalChunks(1, kib)})
		if r.sleepUntil(cacheReq); r.now != want || r.count(cacheReq) != caches {
			t.Errorf("%d caches: %d requests, last woken after %s", caches, r.count(cacheReq), r.now)
		}
	}
}

func TestTheFallBackAllowsForEachHop(t *testing.T) {
	r := newRig(t, Config{})
	r.step(Origins{Names: []string{"cache"}})
	r.step(Begin{Artifact: blobA, Chunks: equalChunks(100, 1024*kib)})
	r.step(Members{Artifact: blobA, Members: rackedMembers(11)})
	r.step(PeerUp{Peer: "a"})
	r.has("a", blobA, 100, 0)
	r.pass(time.Second)
	r.got(from("a"))
	// Two hops take 2 s. The first such period has news, and a machine that is no member asks in the third one without.
	if r.sleepUntil(cacheReq); r.now != 8*time.Second {
		t.Errorf("the cache is asked after %s", r.now)
	}
}

func TestTheLastChunkIsHedgedBeforeItsSourceIsDoubted(t *testing.T) {
	r := newRig(t, Config{})
	r.begin(blobA, 3, "a", "b")
	r.hasAll("a", blobA, 3)
	r.hasAll("b", blobA, 3)
	r.pass(10 * time.Millisecond)
	r.got(from("a"))
	r.got(from("b"))
	r.only()
	if r.sleepUntil(from("b")); len(r.open) != 2 || r.now > 100*time.Millisecond {
		t.Errorf("%d requests after %s", len(r.open), r.now)
	}
}

func TestTheShareOfASilentMemberIsFetchedWhateverItsSize(t *testing.T) {
	for chunks := 4; chunks <= 8; chunks++ {
		r := newRig(t, Config{})
		r.step(Origins{Names: []string{"cache"}})
		r.begin(blobA, chunks, "silent")
		for r.sleepUntil(cacheReq); r.count(cacheReq) > 0; r.sleepUntil(cacheReq) {
			r.got(cacheReq)
		}
		if held, _ := r.p.Progress(blobA); held != chunks {
			t.Errorf("%d of %d chunks are held", held, chunks)
		}
	}
}
