package traffic

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestQuantilesMatchTheSortedLatencies(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	c, all := counts{Latency: make([]int64, starling.LatencyBuckets)}, make([]time.Duration, 10_000)
	for i := range all {
		all[i] = time.Duration(4e7 * math.Exp(rng.NormFloat64()))
		c.Latency[starling.LatencyBucket(all[i])]++
	}
	slices.Sort(all)
	for _, i := range []int{1000, 5000, 9000, 9900} {
		got, slower := c.Quantile(float64(i)/1e4), c.SlowerThan(all[i])
		if math.Abs(float64(got)/float64(all[i])-1) > 0.03 || math.Abs(slower-float64(len(all)-i)) > 30 {
			t.Errorf("request %d took %s: the histogram gives %s, and %.0f slower ones", i, all[i], got, slower)
		}
	}
}

// The stated false-alarm rate must hold although the test is read after every block, and the common error rate and the split change.
func TestFalseAlarmRate(t *testing.T) {
	const runs, alpha = 1000, 0.05
	rng := rand.New(rand.NewPCG(5, 6))
	draw := func(rate float64) (s sample) {
		for range 5 + rng.IntN(30) {
			if s.trials++; rng.Float64() < rate {
				s.events++
			}
		}
		return s
	}
	alarms := func(factor float64) (n float64) {
		for range runs {
			var e evidence
			for e.blocks < 200 && e.value() < 1/alpha {
				common := rng.Float64() / 5
				tested, rate := difference(draw(factor*common), draw(common), sample{})
				e.observe(higher(), tested, rate)
			}
			if e.value() >= 1/alpha {
				n++
			}
		}
		return n / runs
	}
	if equal, doubled := alarms(1), alarms(2); equal > alpha || doubled < 0.99 {
		t.Errorf("alarms: %.3f of equal rates, %.3f of doubled ones", equal, doubled)
	}
}

func TestHistoryIncludesOnlyAnOutageThatContinues(t *testing.T) {
	for errors, want := range map[[6]int64]float64{{0, 100, 100, 0, 0, 0}: 0, {0, 0, 0, 0, 0, 100}: 1, {0, 0, 0, 0, 0, 20}: 0, {5, 5, 5, 5, 5, 5}: 0.05} {
		now := time.Unix(1e9, 0)
		m := NewMeter(now)
		m.Run("old")
		for _, n := range errors {
			now = now.Add(slotLength)
			m.Add("old", counts{Requests: 100, Errors: n}, now)
		}
		m.Run("new")
		if got := m.Report(now, false).Of("new"); got.Before.Requests == 0 || got.Before.ErrorRate() != want || got.Previous != "old" {
			t.Errorf("%v: %+v, want the rate %g", errors, got, want)
		}
	}
}
