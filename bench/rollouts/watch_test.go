package rollouts

import (
	"flag"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

var (
	watches         = flag.Int("watches", 20, "deployments in TestTrafficOfWatchedReleases")
	watchedMachines = flag.Int("machines", 3, "in TestTrafficOfWatchedReleases")
)

// playWatched plays an identical release with the strategy that `starling init` writes, and returns why it was reverted, or "".
func playWatched(seed uint64, machines int) string {
	settings := &starling.TrafficAnalysis{Watch: starling.Duration(duration(watchSeconds))}
	r := newRollout(Identical, seed, machines, starling.Strategy{MaxFailed: starling.MaxFailedAuto, Traffic: settings})
	for i, n := range []int{1, machines} {
		if v := r.wave(i, r.machines[:n]); v.State == starling.VerdictFailed {
			return v.Reason
		}
	}
	for began := r.now; r.now < began+watchSeconds && r.analysis.Harm() == ""; {
		r.now += 0.5
		r.advance(r.machines[machines-1].switchedAt)
	}
	return r.analysis.Harm()
}

func TestTrafficOfWatchedReleases(t *testing.T) {
	testenv.Slow(t)
	reverted := 0
	for i := range uint64(*watches) {
		if reason := playWatched(*firstSeed+i, *watchedMachines); reason != "" {
			reverted++
			t.Logf("seed %d: %s", *firstSeed+i, reason)
		}
	}
	if t.Logf("%d of %d reverted", reverted, *watches); 1000*reverted > *watches {
		t.Error("more than 1 good release in 1,000 was reverted")
	}
}
