package swarm

import (
	"testing"
	"time"
)

func TestBufferedUploadsDoNotSetThePace(t *testing.T) {
	const size, linkTime = 140_000, 112 * time.Millisecond // at 10 Mbit/s
	var pace SendPace
	pace.Sent(size, time.Millisecond)
	pace.Sent(size, time.Millisecond)
	for i := range 10 {
		if got := pace.Patience(size, size/2); got < linkTime {
			t.Errorf("upload %d loses its slot after %s", i, got)
		}
		pace.Sent(size, linkTime)
	}
	if got := pace.Patience(size, 0); got > linkTime {
		t.Errorf("a stalled upload keeps its slot for %s", got)
	}
}

func TestSmallChunksMayQueueFromTheStart(t *testing.T) {
	for size, want := range map[int64]int{140_000: 2, 1_000_000: 1} {
		var a Admission
		var b Backlog
		for a.Admits(0, UploadSlots, b, size) {
			b.AddWaiting(size)
		}
		if b.uploads != want {
			t.Errorf("admitted %d chunks of %d bytes, want %d", b.uploads, size, want)
		}
	}
}

func TestSmallChunksKeepTheEarlyFallback(t *testing.T) {
	for members, want := range map[int]bool{3: true, 40: false} {
		if d := (&download{n: 29, mean: 140_000, members: make([]Member, members)}); d.small() != want {
			t.Errorf("4 MB to %d members: small is %t", members, !want)
		}
	}
}
