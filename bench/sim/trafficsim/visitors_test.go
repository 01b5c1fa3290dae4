package trafficsim

import (
	"flag"
	"slices"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
)

var rollouts = flag.Int("rollouts", 40, "for each cell of TestVisitorsTable")

// With -v it prints the table in docs/contributing/verdicts.md. Times are from the canary's switch to the end of the last wave, or to the revert.
func TestVisitorsTable(t *testing.T) {
	testenv.Slow(t)
	const machines, waves, allowedPerWave = 3, 2, 15
	cell := func(rate, failing float64) (median, inFirstWave, reverted float64) {
		var seconds []float64
		for i := range uint64(*rollouts) {
			o := playWatched(Identical, *firstSeed+i, shape{machines: machines, machineRate: rate, addedErrors: failing})
			if seconds = append(seconds, o.Seconds); o.Reverted {
				reverted++
			}
			if o.Reverted && o.Wave == 0 {
				inFirstWave++
			}
		}
		slices.Sort(seconds)
		n := float64(*rollouts)
		t.Logf("%g visitors a second, %g%% fail: %.0f s, %.1f%% stopped on one machine, %.1f%% reverted", rate, 100*failing, seconds[len(seconds)/2], 100*inFirstWave/n, 100*reverted/n)
		return seconds[len(seconds)/2], inFirstWave / n, reverted / n
	}
	alone, _, _ := cell(1e-6, 0)
	for _, rate := range []float64{0.1, 0.33, 1, 3, 10, 100} {
		if took, _, reverted := cell(rate, 0); reverted > 0.001 || rate <= 3 && took > alone+waves*allowedPerWave {
			t.Errorf("%g visitors a second: a good release takes %.0f s, against %.0f s without any, and %g are reverted", rate, took, alone, reverted)
		}
		cell(rate, 0.1)
		for _, failing := range []float64{0.5, 1} {
			// Visitors arrive at random, so at the lowest rate the canary may fail none of them in its time.
			if _, inFirstWave, reverted := cell(rate, failing); reverted < 0.95 || rate > 0.1 && inFirstWave < 0.95 {
				t.Errorf("%g visitors a second, of whom %g fail: %g stopped on one machine, and %g reverted", rate, failing, inFirstWave, reverted)
			}
		}
	}
}
