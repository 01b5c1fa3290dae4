package traffic

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestVisitorsThatLeftACrashedCanaryShowNothing(t *testing.T) {
	for crashed, want := range []finding{shown, nothing} {
		var b balancer
		began := time.Unix(1e9, 0)
		for second := range 31 {
			b.observe(&reading{
				fresh:    starling.ReleaseTraffic{Machines: 1, Crashed: crashed, RateBefore: 10},
				baseline: starling.ReleaseTraffic{Machines: 2, RateBefore: 20, Total: counts{Requests: 30}},
			}, began.Add(time.Duration(second)*time.Second))
		}
		if got := b.visitorsMoved(began); got != want {
			t.Errorf("%d crashed: finding %d, want %d", crashed, got, want)
		}
		nextWave := began.Add(31 * time.Second)
		b.observe(&reading{
			fresh:    starling.ReleaseTraffic{Machines: 2, Crashed: crashed, RateBefore: 20},
			baseline: starling.ReleaseTraffic{Machines: 1, RateBefore: 10, Total: counts{Requests: 30}},
		}, nextWave)
		if got := b.visitorsMoved(nextWave); got != want {
			t.Errorf("%d crashed, as the next wave begins: finding %d, want %d", crashed, got, want)
		}
	}
}

func TestVisitorsHaveMovedIfThePreviousReleaseGainsThem(t *testing.T) {
	for name, c := range map[string]struct {
		lost, usual            float64 // visitors a second before the rollout, of the new release's machines and of the others
		old, seconds, idleFrom int64   // what the others now serve a second, for how long, and from how long after the switch
		want                   finding
	}{
		"for 1 s":                   {10, 20, 30, 1, 0, nothing},
		"for 2 s":                   {10, 20, 30, 2, 0, suspected},
		"for 19 s":                  {10, 20, 30, 19, 0, suspected},
		"for 20 s":                  {10, 20, 30, 20, 0, shown},
		"35 s after the switch":     {10, 20, 30, 20, 35, shown},
		"36 s after the switch":     {10, 20, 30, 20, 36, nothing},
		"3 visitors":                {1, 2, 3, 3, 0, nothing},
		"4 visitors":                {1, 2, 3, 4, 0, suspected},
		"14 visitors":               {0.7, 1, 2, 20, 0, suspected},
		"15 visitors":               {0.75, 1, 2, 20, 0, shown},
		"half of them":              {10, 20, 25, 20, 0, shown},
		"fewer than half":           {10, 20, 24, 20, 0, suspected},
		"none, perhaps by chance":   {10, 20, 20, 4, 0, suspected},
		"none":                      {10, 20, 20, 20, 0, nothing},
		"within the others' spread": {10, 500, 510, 20, 0, suspected},
		"the others had no rate":    {10, 0, 30, 20, 0, nothing},
	} {
		var b balancer
		for s := range c.seconds + 1 {
			b.observe(&reading{
				fresh:    starling.ReleaseTraffic{Machines: 1, RateBefore: c.lost},
				baseline: starling.ReleaseTraffic{Machines: 1, RateBefore: c.usual, Total: counts{Requests: c.old}},
			}, time.Unix(1e9+c.idleFrom+s, 0))
		}
		if got := b.visitorsMoved(time.Unix(1e9, 0)); got != c.want {
			t.Errorf("%s: finding %d, want %d", name, got, c.want)
		}
	}
}

func TestFailedProbesShowHarmAfterTenSecondsWithoutVisitors(t *testing.T) {
	fails, passes, quarter := counts{Probes: 1, FailedProbes: 1}, counts{Probes: 1}, counts{Probes: 4, FailedProbes: 1}
	visited := always(fails.Add(successes(10)))
	for name, c := range map[string]struct {
		fresh       second
		before, old counts
		seconds     int64
		want        finding
	}{
		"for 9 s":                {until(5, always(passes), always(fails)), passes, passes, 15, suspected},
		"for 10 s":               {always(fails), passes, passes, 10, shown},
		"two probes":             {every(10, fails), passes, passes, 10, suspected},
		"three probes":           {every(5, fails), passes, passes, 10, shown},
		"half of them":           {always(fails.Add(passes)), passes, passes, 10, nothing},
		"one passes again":       {until(10, always(fails), always(passes)), passes, passes, 11, nothing},
		"no probes before":       {always(fails), counts{}, passes, 10, nothing},
		"a quarter before":       {always(fails), quarter, passes, 10, nothing},
		"a quarter on the old":   {always(fails), passes, quarter, 10, nothing},
		"with visitors for 34 s": {visited, passes, passes, 34, suspected},
		"with visitors for 35 s": {visited, passes, passes, 35, nothing},
	} {
		var b balancer
		for s := range c.seconds + 1 {
			total, _ := c.fresh(s)
			b.observe(&reading{
				fresh:    starling.ReleaseTraffic{Machines: 1, Total: total, Before: c.before},
				baseline: starling.ReleaseTraffic{Machines: 1, Total: c.old},
			}, time.Unix(1e9+s, 0))
		}
		if got := b.probesFail(); got != c.want {
			t.Errorf("%s: finding %d, want %d", name, got, c.want)
		}
	}
}
