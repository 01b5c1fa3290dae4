package traffic

import (
	"math"
	"testing"
)

func TestToleratedAndHarmfulRates(t *testing.T) {
	median, p90 := signal{subject: slowRequests, quantile: 0.5}, signal{subject: slowRequests, quantile: 0.9}
	for name, c := range map[string]struct {
		signal                     signal
		before, tolerated, harmful float64
	}{
		"no errors":        {signal{}, 0, 0.005, 0.015},
		"some errors":      {signal{}, 0.1, 0.155, 0.215},
		"mostly errors":    {signal{}, 0.7, 0.8, 0.85},
		"no refusals":      {signal{subject: refusedRequests}, 0, 0.455, 0.615},
		"some refusals":    {signal{subject: refusedRequests}, 0.1, 0.56, 0.685},
		"some give up":     {signal{subject: canceledRequests}, 0.2, 0.365, 0.495},
		"above the median": {median, 0, 0.5, 0.58},
		"above the p90":    {p90, 0.05, 0.15, 0.23},
		"all were slow":    {p90, 1, 1, 1},
	} {
		if got := c.signal.limits(c.before); math.Abs(got.tolerated-c.tolerated)+math.Abs(got.harmful-c.harmful) > 1e-9 {
			t.Errorf("%s: %+v, want %g and %g", name, got, c.tolerated, c.harmful)
		}
	}
}

func TestBaselineNeedsATenthOfTheRequests(t *testing.T) {
	for requests, want := range map[[2]float64]bool{{100, 10}: true, {100, 9}: false, {0, 1}: true, {0, 0}: false} {
		if got := hasBaseline(sample{trials: requests[0]}, sample{trials: requests[1]}); got != want {
			t.Errorf("new and old requests %v: got %t", requests, got)
		}
	}
}
