package starling

import (
	"math"
	"testing"
)

func TestDurations(t *testing.T) {
	var a, b Durations
	for ms := int64(1); ms <= 1000; ms++ {
		if ms%2 == 0 {
			a.Count(ms)
		} else {
			b.Count(ms)
		}
	}
	all := a.Add(b)
	for _, q := range []float64{0.01, 0.5, 0.9, 0.99} {
		want := q * 1000
		if got := float64(all.Quantile(q)); math.Abs(got-want) > 0.11*want+1 {
			t.Errorf("quantile %g is %g, want about %g", q, got, want)
		}
	}
	var far Durations
	far.Count(math.MaxInt64)
	far.Count(-1)
	if len(far) != durationBuckets || Durations(nil).Quantile(0.5) != 0 || far.Quantile(0) > 1 {
		t.Errorf("far %v", far)
	}
}
