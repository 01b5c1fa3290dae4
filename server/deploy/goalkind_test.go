package deploy_test

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestAnAutomaticRollbackStatesItsKindInEveryRegion(t *testing.T) {
	s := trials(t, "v2")
	s.Break("v2", servertest.Fault{Crashed: true})
	awaitEverywhere(t, s, "v1")
	for _, r := range s.Regions {
		if goals := r.FSM.View().FeedGoals(); len(goals) != 1 || goals[0].Kind != starling.KindRollback {
			t.Errorf("%s: %+v", r.Name, goals)
		}
	}
}
