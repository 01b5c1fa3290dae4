package trafficsim

import (
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
)

// A tenth of `starling-bench traffic`.
func TestDecisionsMeetTheirTargets(t *testing.T) {
	testenv.Slow(t)
	for _, c := range Cases() {
		r, err := Run(t.Context(), c, 200, 1)
		if err != nil || r.Correct < c.Target() {
			t.Errorf("%s: %.3f correct, want %.2f: %+v, %v", c, r.Correct, c.Target(), r.Misses, err)
		}
	}
}

func TestRolloutsAreReproducible(t *testing.T) {
	for seed := range uint64(4) {
		if a, b := play(AllFail, seed), play(AllFail, seed); a != b || !a.Reverted {
			t.Errorf("%+v, then %+v", a, b)
		}
	}
}
