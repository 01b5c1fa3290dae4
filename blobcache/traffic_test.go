package blobcache

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestOldArtifactsLeaveNoCountsOrPatches(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		counts, patches, running := newTraffic(), NewPatcher(), starling.Digest{0, 0, 1}
		for i := range 20_000 {
			d := starling.Digest{byte(i), byte(i >> 8)}
			for _, artifact := range []starling.Digest{d, running} {
				counts.count(starling.Identity{}, request{role: starling.RoleMachine, artifact: artifact}, 1)
			}
			if counts.sent(d) != 1 || counts.sent(running) != int64(i+1) {
				t.Fatalf("artifact %d: counted %d, and %d for the running one", i, counts.sent(d), counts.sent(running))
			}
			patches.keep(patch{key: d})
			time.Sleep(patchIdle / 5)
		}
		if n := len(counts.machines) + len(counts.earlier); n > 2*maxCountedBlobs || len(patches.known) > 6 {
			t.Errorf("%d counts and %d patches remain", n, len(patches.known))
		}
	})
}
