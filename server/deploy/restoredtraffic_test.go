package deploy_test

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestARestoredReleaseIsNotHealthyForFailingLikeTheRejectedOne(t *testing.T) {
	for name, rate := range map[string]float64{"it fails too": 0.3, "it works": 0} {
		t.Run(name, func(t *testing.T) {
			s := trials(t, "v2")
			s.Break("v2", servertest.Fault{ErrorRate: 0.3})
			s.Break("v1", servertest.Fault{ErrorRate: rate})
			awaitEverywhere(t, s, "v1")
			s.For(10 * time.Second)
			if got := s.Term.State.OwnAilments(s.FSM.View(), s.Clock.Now()); len(got) > 0 != (rate > 0) {
				t.Errorf("ailments: %+v", got)
			}
		})
	}
}
