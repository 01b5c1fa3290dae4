package swarm

import (
	"slices"
	"testing"
	"time"
)

func TestLinkedPeersAreGreetedOnlyAtTheBeginning(t *testing.T) {
	r := newRig(t, Config{})
	r.step(PeerUp{Peer: "a"})
	if got, _ := find[Announce](r.step(Begin{Artifact: blobA, Chunks: equalChunks(1, kib)})); got.To != "a" || !got.Hello {
		t.Errorf("at the beginning: %+v", got)
	}
	if got, _ := find[Announce](r.step(Held{Artifact: blobA, Chunks: []uint32{0}})); got.Hello {
		t.Errorf("at the end: %+v", got)
	}
}

func TestAnnouncementsAreTwentyMillisecondsApart(t *testing.T) {
	r := newRig(t, Config{})
	r.begin(blobA, 100, "a")
	r.pass(time.Second)
	var at []uint32
	for ms := range uint32(50) {
		if _, ok := find[Announce](r.step(Held{Artifact: blobA, Chunks: []uint32{ms}})); ok {
			at = append(at, ms)
		}
		r.now += time.Millisecond
	}
	if !slices.Equal(at, []uint32{0, 20, 40}) {
		t.Errorf("announced after %v ms", at)
	}
}
