package starling_test

import (
	"fmt"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestPhaseTransitions(t *testing.T) {
	all := []starling.Phase{
		starling.PhaseQueued, starling.PhaseBuilding, starling.PhaseReplicating, starling.PhaseStaging,
		starling.PhaseAwaitingApproval, starling.PhaseRollingOut,
		starling.PhaseSucceeded, starling.PhaseFailed, starling.PhaseCancelled,
	}
	legal := map[string]bool{
		"queued building": true, "queued replicating": true, "building replicating": true, "building queued": true,
		"replicating staging": true, "staging awaiting_approval": true, "staging rolling_out": true,
		"awaiting_approval rolling_out": true, "rolling_out succeeded": true,
		"replicating queued": true, "staging queued": true, "awaiting_approval queued": true,
	}
	for _, p := range all {
		for _, q := range all {
			want := legal[fmt.Sprint(p, " ", q)] ||
				!p.Terminal() && (q == starling.PhaseFailed || q == starling.PhaseCancelled)
			if got := p.CanBecome(q); got != want {
				t.Errorf("%s → %s: %v, want %v", p, q, got, want)
			}
		}
	}
}
