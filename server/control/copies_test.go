package control

import (
	"slices"
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
)

func TestCopyWarningsNameOnlyAppsWhoseFilesACacheCannotGet(t *testing.T) {
	w := newWorld(t, 1)
	w.release("api")
	lost := w.release("web").Artifact
	w.onCache = func(r *rpc.CacheReport) {
		for i, h := range r.Holds {
			if h.Artifact == lost {
				r.Holds[i].Complete, r.Holds[i].Problem = false, "no source has them"
			}
		}
	}
	w.settle()
	got := w.leader.CopyWarnings(w.view())
	if len(got) != 1 || got[0].Subject != "web" {
		t.Fatalf("got %+v", got)
	}
	wantText(t, got[0].Text, "current release", "cache c1", "no source has them")
}

func TestHoldersOfAnArtifact(t *testing.T) {
	w, west := eastAndWest(t, 1, 1)
	artifact := w.release("web").Artifact
	w.settle()
	if h := w.leader.HoldersOf(w.view(), artifact); !h.Reported || !slices.Equal(h.Likely, []string{"east-1"}) {
		t.Errorf("the machines are %+v", h)
	}
	wantRegionNames(t, "holders", west.leader.RegionsHolding(west.view(), artifact), "east", "west")
	wantRegionNames(t, "holders of another artifact", w.leader.RegionsHolding(w.view(), testArtifact("other").Digest))
	w.takeOverRegion("west")
	wantRegionNames(t, "holders after a takeover", w.leader.RegionsHolding(w.view(), artifact), "east")
}
