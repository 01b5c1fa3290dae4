package swarm

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func of(artifact starling.Digest) func(Request) bool {
	return func(q Request) bool { return q.Artifact == artifact }
}

func TestALocalErrorPausesOnlyItsOwnDownload(t *testing.T) {
	r := newRig(t, Config{})
	r.step(Origins{Names: []string{"cache"}})
	r.step(Begin{Artifact: blobA, Chunks: equalChunks(50, kib), Priority: 1})
	r.step(Members{Artifact: blobA, Members: []Member{{Name: "self"}}})
	failures := 0
	for r.now < time.Minute {
		for r.pass(100 * time.Millisecond); r.count(of(blobA)) > 0 && failures < 1000; failures++ {
			r.fail(of(blobA), ReasonLocal)
		}
	}
	if failures > 20 {
		t.Errorf("%d requests failed in a minute", failures)
	}
	r.begin(blobB, 50)
	for r.pass(greetingWait); r.count(of(blobB)) > 0; {
		r.got(of(blobB))
	}
	if held, total := r.p.Progress(blobB); held != total {
		t.Errorf("the other download holds %d of %d chunks", held, total)
	}
	for r.pass(2 * maxPause); r.count(of(blobA)) > 0; {
		r.got(of(blobA))
	}
	if held, total := r.p.Progress(blobA); held != total {
		t.Errorf("after its pause, the download holds %d of %d chunks", held, total)
	}
}

func TestAParentIsNotBlamedForThisMachinesReader(t *testing.T) {
	for stall, leaves := range map[time.Duration]bool{5 * time.Second: false, time.Minute: true} {
		r := onTrees(t, nil)
		for r.now < stall && !r.left() {
			r.pass(ProgressEvery)
			r.step(Pending{Artifact: blobA, From: "a", Chunk: stripeChunks - 2, Blocked: true})
			if r.count(from("b")) > 0 {
				r.got(from("b"))
			}
		}
		if r.flow(50*time.Millisecond, 50*time.Millisecond); r.left() != leaves || r.now > 2*maxBlocked {
			t.Errorf("blocked for %s: left the trees: %t, after %s", stall, r.left(), r.now)
		}
	}
}

func TestASourceIsNotBlamedForThisMachinesReader(t *testing.T) {
	r := newRig(t, Config{})
	r.begin(blobA, 1, "a")
	r.hasAll("a", blobA, 1)
	for r.now < 2*firstGuess {
		r.pass(ProgressEvery)
		r.step(Pending{Artifact: blobA, From: "a", Blocked: true})
	}
	if _, cancelled := find[CancelFetch](r.seen); cancelled {
		t.Error("the request has timed out")
	}
	r.pass(2 * firstGuess)
	if _, cancelled := find[CancelFetch](r.seen); !cancelled {
		t.Error("the request never times out")
	}
}

func TestPausesAfterLocalErrorsDoubleUpToABound(t *testing.T) {
	d, now, want := &download{left: 1}, time.Duration(0), pauseLocal
	for range 100 {
		d.pause(now)
		d.pause(now) // another request that was in progress
		if d.active(now+want-1) || !d.active(now+want) {
			t.Fatalf("at %s the pause lasts %s, not %s", now, d.pausedTo-now, want)
		}
		now, want = now+want, min(2*want, maxPause)
	}
}

func TestAPausedDownloadWakesAfterHalfASecond(t *testing.T) {
	r := newRig(t, Config{})
	r.begin(blobA, 1, "a")
	r.hasAll("a", blobA, 1)
	r.pass(100 * time.Millisecond)
	r.fail(from("a"), ReasonLocal)
	if r.sleepUntil(anyReq); r.now != 600*time.Millisecond || len(r.open) != 1 {
		t.Errorf("%d requests after %s", len(r.open), r.now)
	}
}

func TestABlockedReaderExtendsADeadlineToTwoMinutesAtMost(t *testing.T) {
	for blockedFor, want := range map[time.Duration]time.Duration{time.Second: 4 * time.Second, time.Hour: 2 * time.Minute} {
		r := newRig(t, Config{})
		r.begin(blobA, 1, "a")
		r.hasAll("a", blobA, 1)
		r.step(Pending{Artifact: blobB, From: "a", Blocked: true}) // of a download that has ended
		for len(r.open) > 0 && r.now < 3*time.Minute {
			if r.pass(500 * time.Millisecond); r.now <= blockedFor {
				r.step(Pending{Artifact: blobA, From: "a", Blocked: true})
			}
		}
		if r.now != want {
			t.Errorf("blocked for %s: cancelled after %s, want %s", blockedFor, r.now, want)
		}
	}
}
