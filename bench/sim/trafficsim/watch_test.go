package trafficsim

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
	machineRate     = flag.Float64("machine-rate", 0, "requests per second on each machine, in place of a random rate up to -max-rate")
)

// playWatched plays a release with the strategy that `starling init` writes. The watch counts as a third wave, and its time only if it reverts.
func playWatched(fault Case, seed uint64, s shape) (o Outcome) {
	settings := &starling.TrafficAnalysis{Watch: starling.Duration(duration(watchSeconds))}
	r := newRollout(fault, seed, s, starling.Strategy{MaxFailed: starling.MaxFailedAuto, AwaitVisitors: true, Traffic: settings})
	for i, n := range []int{1, s.machines} {
		v := r.wave(i, r.machines[:n])
		if o.Seconds = r.now - r.machines[0].switchedAt; v.State == starling.VerdictFailed {
			return Outcome{Reverted: true, Wave: i, Seconds: o.Seconds, Reason: v.Reason}
		}
	}
	for began := r.now; r.now < began+watchSeconds; {
		r.now += 0.5
		r.advance(r.machines[s.machines-1].switchedAt)
		if reason := r.analysis.Harm(duration(began + watchSeconds - r.now)); reason != "" {
			return Outcome{Reverted: true, Wave: 2, Seconds: r.now - r.machines[0].switchedAt, Reason: reason}
		}
	}
	return o
}

func TestTrafficOfWatchedReleases(t *testing.T) {
	testenv.Slow(t)
	reverted := 0
	for i := range uint64(*watches) {
		if o := playWatched(Identical, *firstSeed+i, shape{machines: *watchedMachines, maxRate: *maxRate, machineRate: *machineRate}); o.Reverted {
			reverted++
			t.Logf("seed %d: %s", *firstSeed+i, o.Reason)
		}
	}
	if t.Logf("%d of %d reverted", reverted, *watches); 1000*reverted > *watches {
		t.Error("more than 1 good release in 1,000 was reverted")
	}
}

func TestBurstOfErrorsDoesNotRevertWithAuto(t *testing.T) {
	if o := playWatched(Identical, 7151, shape{machines: 3, maxRate: 300}); o.Reverted {
		t.Error(o.Reason)
	}
}

func TestWatchedHarmIsRevertedWithAuto(t *testing.T) {
	testenv.Slow(t)
	for _, fault := range []Case{AllFail, MoreErrors, Slower} {
		played, reverted, s := 0, 0, shape{machines: 3, maxRate: 300}
		for seed := uint64(1); played < *watches; seed++ {
			if f, _ := newFleet(fault, seed, s); f.rate < 50 { // fewer than about 5,000 requests
				continue
			}
			if played++; playWatched(fault, seed, s).Reverted {
				reverted++
			}
		}
		if t.Logf("%s: %d of %d reverted", fault, reverted, played); float64(reverted) < fault.Target()*float64(played) {
			t.Errorf("%s: too many bad releases have stayed", fault)
		}
	}
}
