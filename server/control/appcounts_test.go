package control

import (
	"maps"
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func TestAppCountsNameTheWaitsOfEachAppsNextDeployment(t *testing.T) {
	w := newWorld(t, 1)
	w.app("web", withStrategy(starling.Strategy{Freeze: []starling.Freeze{{Name: "night", From: "00:00", To: "06:00"}}}))
	web := w.deploy("web")
	w.deploy("web")
	api := w.submit(raftfsm.Submit{App: "api"})
	w.submit(raftfsm.Submit{App: "only-built", BuildOnly: &starling.BuildOnly{}})
	w.settle()
	for only, want := range map[string]map[string]string{"": {"web": web, "api": api}, "web": {"web": web}} {
		counts, err := w.leader.AppCountsOf(w.view(), only, w.Now)
		w.check(err)
		if !maps.EqualFunc(counts, want, func(c rpc.AppCount, id string) bool { return c.Next == id && len(c.Waits) > 0 }) {
			t.Errorf("for %q: %+v, want the waits of %v", only, counts, want)
		}
		wantText(t, counts["web"].Frozen, "night")
	}
}

func TestAppCountsHaveAnInventoryOfAnAppThatShouldRunNothing(t *testing.T) {
	w := newWorld(t, 1)
	id := w.deploy("web")
	w.reach(id, starling.PhaseStaging)
	w.Must(raftfsm.TypeFinish, raftfsm.Finish{ID: id, Phase: starling.PhaseCancelled})
	w.settle()
	if got := w.regionAnswers()[0].Apps["web"]; got.Name != "east" || got.Inventory == nil {
		t.Errorf("got %+v", got)
	}
}

func TestOnlyUncordonedTargetsWithAHealthyReleaseRunWell(t *testing.T) {
	old := testArtifact("old").Digest
	for name, c := range map[string]struct {
		state rpc.RunState
		want  int
	}{
		"waiting for their wave": {rpc.RunState{Selectors: 1, Artifact: old, Reason: starling.CensusWaiting}, 3},
		"no targets":             {rpc.RunState{Artifact: old}, 0},
		"without a release":      {rpc.RunState{Selectors: 1}, 0},
		"ailing":                 {rpc.RunState{Selectors: 1, Artifact: old, Ailing: true}, 0},
		"cordoned":               {rpc.RunState{Selectors: 1, Artifact: old, Reason: starling.CensusCordoned}, 0},
	} {
		if got := runningWell(&rpc.RegionInventory{Groups: []rpc.RunGroup{{RunState: c.state, Machines: 3}}}); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}
