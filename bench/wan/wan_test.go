package wan

import (
	"math"
	"testing"
	"time"
)

func TestSustainedRateIgnoresStartAndTail(t *testing.T) {
	// 100 MB on top of 5 MB: a slow start, 80 MB in 8 s, a slow tail, then nothing.
	c := progressCurve{{0, 5e6}, {10, 20e6}, {18, 100e6}, {40, 105e6}, {50, 105e6}}
	if got := c.sustainedMbit(c.growth()); math.Abs(got-80) > 1e-6 {
		t.Errorf("sustained %g Mbit/s, want 80", got)
	}
	if got := c.reached(1); got != 40 {
		t.Errorf("complete after %g s, want 40", got)
	}
}

// The rates were measured with real processes on the links of scenarios/wan.hcl.
func TestPredictionMatchesRecordedRuns(t *testing.T) {
	for _, run := range []struct {
		rtt      time.Duration
		loss     float64
		bytes    int64
		measured Goodput
	}{
		{20 * time.Millisecond, 0.005, 500e6, Goodput{281, 272}},
		{160 * time.Millisecond, 0.001, 700e6, Goodput{282, 248}},
		{300 * time.Millisecond, 0.001, 900e6, Goodput{269, 222}},
	} {
		c := WANConfig{Regions: 2, Caches: 1, RateMbit: 300, RTT: run.rtt, Loss: run.loss, Bytes: run.bytes}
		p, err := c.predict(t.Context(), run.measured)
		if err != nil {
			t.Fatal(err)
		}
		if math.Abs(p.SustainedOff) > 0.2 || math.Abs(p.OverallOff) > 0.2 {
			t.Errorf("%s: predicted %+v, want within 20%% of %+v", run.rtt, *p, run.measured)
		}
	}
}
