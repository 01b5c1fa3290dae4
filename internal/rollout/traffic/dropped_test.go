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
