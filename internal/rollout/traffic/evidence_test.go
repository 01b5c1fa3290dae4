package traffic

import (
	"math"
	"testing"
)

func TestConfidenceBoundsOfARate(t *testing.T) {
	for s, want := range map[sample][2]float64{
		{}:                         {0, 0.125},
		{trials: 984}:              {0, 0.002},
		{events: 36, trials: 100}:  {0.312, 0.431},
		{events: 4, trials: 4}:     {1, 1},
		{events: 100, trials: 100}: {1, 1},
	} {
		if lower, upper := s.lowerRate(), s.upperRate(); !(math.Abs(lower-want[0])+math.Abs(upper-want[1]) < 0.001) {
			t.Errorf("%+v: from %g to %g, want %v", s, lower, upper, want)
		}
	}
}

func TestNoBlockDecidesAloneAndEvidenceIsBounded(t *testing.T) {
	var e evidence
	allFail := sample{events: 1000, trials: 1000}
	if e.observe(higher(), allFail, 0.01); e.value() > 3 {
		t.Errorf("one block gives the evidence %g", e.value())
	}
	for range 20 {
		e.observe(higher(), allFail, 0.01)
	}
	if e.value() != 100_000 {
		t.Errorf("many blocks give the evidence %g", e.value())
	}
}
