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
