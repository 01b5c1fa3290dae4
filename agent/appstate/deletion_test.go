package appstate_test

import (
	"testing"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestBeginningStopOfASuccessorCompletesTheDeletion(t *testing.T) {
	generation := func(n uint64) starling.Generation { return starling.Generation{Epoch: 1, Sequence: n} }
	stop := &starling.Goal{App: "web", Generation: generation(9), Stage: starling.StageFetch, Artifact: starling.Digest{1}, Deploy: starling.DeploySpec{Targets: starling.StoppedTargets},
		Lineage: starling.Lineage{AppID: "a-2", Deleted: generation(3), Wiped: generation(3), WipedID: "a-1"}}
	for id, at := range map[string]uint64{"a-1": 1, "a-2": 4, "a-3": 7} { // a restore has lost a-3
		got := appstate.Deletion(stop, &starling.Goal{App: "web", Generation: generation(at), Lineage: starling.Lineage{AppID: id}}, starling.Generation{})
		if (got != nil) != (id == "a-1") || got != nil && !got.Wipe {
			t.Errorf("a machine with %s: %+v", id, got)
		}
	}
	if got := appstate.Deletion(stop, nil, generation(2)); got == nil || !got.Wipe {
		t.Errorf("a machine with only older data: %+v", got)
	}
}
