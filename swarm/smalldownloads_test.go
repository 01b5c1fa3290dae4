package swarm

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Only the cache "good" ever answers. The second download remembers that.
func TestSmallDownloadBesideFrozenNodes(t *testing.T) {
	r := newRig(t, Config{})
	r.step(Origins{Names: []string{"frozen", "good"}})
	good := func(q Request) bool { return q.From == "good" }
	for i, artifact := range []starling.Digest{blobA, blobB} {
		r.begin(artifact, 8, "p1", "p2", "p3")
		for end := r.now + 3*time.Second/time.Duration(i+1); r.now < end; r.pass(50 * time.Millisecond) {
			for r.count(good) > 0 {
				r.got(good)
			}
		}
		if left := r.p.download(artifact).left; left > 0 {
			t.Errorf("download %d lacks %d chunks", i, left)
		}
	}
}

func TestWaitingRequestMovesToTheOtherCache(t *testing.T) {
	r := newRig(t, Config{})
	r.step(Origins{Names: []string{"c1", "c2"}})
	r.begin(blobA, 1)
	r.fail(cacheReq, ReasonMissing)
	r.fail(cacheReq, ReasonMissing)
	r.pass(parkWait)
	first, effects := r.fail(cacheReq, ReasonMissing)
	if next, ok := find[Fetch](effects); !ok || next.From == first.From {
		t.Errorf("after waiting in vain at %s: %+v", first.From, next)
	}
}

func TestOnlyCachesOfSmallDownloadsTimeOutAfterASecond(t *testing.T) {
	for name, c := range map[string]struct {
		bytes          int
		peer, timesOut bool
	}{
		"small, from a cache": {bytes: kib, timesOut: true},
		"small, from a peer":  {bytes: kib, peer: true},
		"large, from a cache": {bytes: 1024 * kib},
	} {
		r := newRig(t, Config{})
		r.step(Origins{Names: []string{"c1", "c2"}})
		r.step(Begin{Artifact: blobA, Chunks: equalChunks(20, c.bytes)})
		if c.peer {
			r.step(PeerUp{Peer: "a"})
			r.hasAll("a", blobA, 20)
		} else {
			r.step(Members{Artifact: blobA, Members: []Member{{Name: "self"}}})
		}
		if _, cancelled := find[CancelFetch](r.pass(time.Second)); cancelled != c.timesOut {
			t.Errorf("%s: timed out: %t", name, cancelled)
		}
	}
}

func TestALargeDownloadReturnsToACacheThatHasFailed(t *testing.T) {
	r := newRig(t, Config{})
	r.step(Origins{Names: []string{"c1", "c2"}})
	r.step(Begin{Artifact: blobA, Chunks: equalChunks(100, 1024*kib)})
	r.step(Members{Artifact: blobA, Members: []Member{{Name: "self"}}})
	c1 := func(q Request) bool { return q.From == "c1" }
	for r.count(c1) > 0 {
		r.fail(c1, ReasonGone)
	}
	if r.sleepUntil(c1); r.count(c1) == 0 || r.now > time.Second {
		t.Errorf("%d requests after %s", r.count(c1), r.now)
	}
}
