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
	maxRate         = flag.Float64("max-rate", 300, "requests per second in TestTrafficOfWatchedReleases")
)

// playWatched plays a release with the strategy that `starling init` writes, and returns why it was reverted, or "".
func playWatched(fault Case, seed uint64, s shape) string {
	settings := &starling.TrafficAnalysis{Watch: starling.Duration(duration(watchSeconds))}
	r := newRollout(fault, seed, s, starling.Strategy{MaxFailed: starling.MaxFailedAuto, Traffic: settings})
	for i, n := range []int{1, s.machines} {
		if v := r.wave(i, r.machines[:n]); v.State == starling.VerdictFailed {
			return v.Reason
		}
	}
	for began := r.now; r.now < began+watchSeconds && r.analysis.Harm() == ""; {
		r.now += 0.5
		r.advance(r.machines[s.machines-1].switchedAt)
	}
	return r.analysis.Harm()
}

func TestTrafficOfWatchedReleases(t *testing.T) {
	testenv.Slow(t)
	reverted := 0
	for i := range uint64(*watches) {
		if reason := playWatched(Identical, *firstSeed+i, shape{*watchedMachines, *maxRate}); reason != "" {
			reverted++
			t.Logf("seed %d: %s", *firstSeed+i, reason)
		}
	}
	if t.Logf("%d of %d reverted", reverted, *watches); 1000*reverted > *watches {
		t.Error("more than 1 good release in 1,000 was reverted")
	}
}

func TestBurstOfErrorsDoesNotRevertWithAuto(t *testing.T) {
	if reason := playWatched(Identical, 7151, shape{3, 300}); reason != "" {
		t.Error(reason)
	}
}

func TestWatchedHarmIsRevertedWithAuto(t *testing.T) {
	testenv.Slow(t)
	for _, fault := range []Case{AllFail, MoreErrors, Slower} {
		played, reverted, s := 0, 0, shape{3, 300}
		for seed := uint64(1); played < *watches; seed++ {
			if f, _ := newFleet(fault, seed, s); f.rate < 50 { // fewer than about 5,000 requests
				continue
			}
			if played++; playWatched(fault, seed, s) != "" {
				reverted++
			}
		}
		if t.Logf("%s: %d of %d reverted", fault, reverted, played); float64(reverted) < fault.Target()*float64(played) {
			t.Errorf("%s: too many bad releases have stayed", fault)
		}
	}
}
