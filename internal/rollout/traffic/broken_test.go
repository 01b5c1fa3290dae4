package traffic

import (
	"testing"
	"time"
)

func TestSlowerNeedsTwentyLatenciesAndBoth40PercentAnd5Milliseconds(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		now, before counts
		want        bool
	}{
		"twice as slow":   {answered(20, 200*ms), successes(20), true},
		"19 now":          {answered(19, 200*ms), successes(20), false},
		"19 before":       {answered(20, 200*ms), successes(19), false},
		"a fifth slower":  {answered(20, 120*ms), successes(20), false},
		"3 ms slower":     {answered(20, 4*ms), answered(20, ms), false},
		"only the p90":    {percent(answered(20, 900*ms)), successes(100), true},
		"only the median": {answered(100, 900*ms), percent(answered(20, 900*ms)), true},
	} {
		if got := slower(c.now, c.before); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
