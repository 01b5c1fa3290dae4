package traffic

import (
	"math"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// brokenRate returns the baseline's rate before the rollout if it was clearly above that of the switched machines, or else 0.
func brokenRate(baseline, switched sample) float64 {
	asErrors := func(s sample) counts { return counts{Requests: int64(s.trials), Errors: int64(s.events)} }
	if Worse(asErrors(baseline), asErrors(switched)) {
		return baseline.rate()
	}
	return 0
}

func (r *reading) brokenErrorRate() float64 {
	return brokenRate(errorsOf(r.baseline.Before), errorsOf(r.fresh.Before))
}

// withoutBroken removes a baseline's events if its brokenRate explains them. They are no sign of an outage, so they must not
// excuse the new release.
func withoutBroken(baseline sample, rate float64) sample {
	explained := baseline.trials*errorLimits(rate).tolerated + 1.5*math.Sqrt(baseline.trials*rate*(1-rate))
	if rate == 0 || baseline.events > explained {
		return baseline
	}
	return sample{0, baseline.trials - baseline.events}
}

// omitBroken removes a broken machine's requests from Total and Before. With keepLatency, its successful ones stay.
func omitBroken(t starling.ReleaseTraffic, keepLatency bool) starling.ReleaseTraffic {
	kept := func(c counts) counts {
		if !keepLatency {
			return counts{}
		}
		return counts{Requests: c.Timed(), Latency: c.Latency, UsualLatency: c.UsualLatency}
	}
	t.Total, t.Before, t.BrokenBefore = kept(t.Total), kept(t.Before), t.AllBefore().Since(kept(t.Before))
	t.RateBefore = 0
	return t
}

// slower reports whether the median or the 90th percentile of a exceeds what is tolerated after b.
func slower(a, b counts) bool {
	exceeds := func(q float64) bool {
		return a.Quantile(q) > max(time.Duration(slowdown*float64(b.Quantile(q))), b.Quantile(q)+minSlowdown)
	}
	return min(a.Timed(), b.Timed()) >= minTimedHistory && (exceeds(0.5) || exceeds(0.9))
}
