package traffic

import (
	"cmp"
	"math"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// provenAfter is how many requests a release must have served, before a flood of 4xx is blamed on its clients.
const provenAfter = 10

// longestBurst is how long one client's bad requests are expected to last.
const longestBurst = 30 * time.Second

// SessionsReturn is how long after a switch clients may be refused because their sessions were in the previous release's memory.
const SessionsReturn = 15 * time.Second

// mayHaveLostSessions reports whether the release's refusals can still be due to the switch. Those hold a wave, but do not fail it.
func (c *comparison) mayHaveLostSessions(warmUp time.Duration, now time.Time) bool {
	total := c.sum.fresh.Total
	return now.Sub(c.switchedAt) < min(warmUp, SessionsReturn) && 2*total.Unrecognized < total.Refused
}

func served(c counts) int64 { return max(0, c.Requests-c.Errors-c.Canceled-c.ClientErrors-c.Foreign) }

// Unserved returns counts whose errors include the 4xx on routes that used to work. It omits other 4xx, such as a scanner's,
// and requests for other releases' files.
func Unserved(c starling.TrafficCounts) starling.TrafficCounts {
	return counts{Requests: c.Requests - c.Foreign - c.ClientErrors + c.Refused, Errors: c.Errors + c.Refused}
}

// inOutage reports whether old fails many requests that fresh serves. Their latencies then measure different requests.
func inOutage(old, fresh counts) bool {
	unsuccessful := func(c counts) counts { return counts{Requests: c.Requests, Errors: c.Errors + c.ClientErrors} }
	fails := func(view func(counts) counts, rate float64) bool {
		return view(old).ErrorRate() >= rate && Worse(view(old), view(fresh))
	}
	return fails(Unserved, outageRate) || fails(unsuccessful, maxBaselineRate)
}

// endsOutage reports whether the previous release was failing before the switch, or has begun to since.
func (r *reading) endsOutage() bool {
	if inOutage(r.history(), r.fresh.Total) {
		return true
	}
	return inOutage(r.baseline.Total, r.fresh.Total) && inOutage(r.baseline.Total, r.baseline.Before)
}

// hidErrors reports whether the previous release had few errors only because it refused the requests that cause them.
func (r *reading) hidErrors() bool {
	old, _ := r.compared()
	if old.ClientErrors <= old.Errors || served(r.fresh.Total) < provenAfter || !inOutage(old, r.fresh.Total) {
		return false
	}
	return 10*served(old) < old.Requests || r.fresh.Total.ErrorRate() < outageRate // otherwise its 4xx may be a scanner's
}

// servesNobody tests whether the release has failed or refused nearly all visitors since its start, at the level alpha.
func (c *comparison) servesNobody(alpha float64) finding {
	fresh, baseline, history := errorsOf(Unserved(c.sum.fresh.Total)), errorsOf(Unserved(c.sum.baseline.Total)), errorsOf(Unserved(c.sum.history()))
	switch {
	case c.proven, fresh.rate() < streakErrorRate:
		return nothing
	case max(baseline.rate(), history.rate()) >= maxBaselineRate:
		return nothing
	case c.sum.fresh.Total.ClientErrors == 0: // streakHarm decides
		return suspected
	case fresh.events < streakErrors, !c.successesCollapsed(), c.warming && c.sum.fresh.Total.TimedOut > 0, c.lostSessions:
		return suspected
	}
	tested, rate := difference(fresh, baseline, history)
	if min(tested.logRatio(rate, streakOddsFactor), fresh.logRatio(errorLimits(history.upperRate()).tolerated, streakOddsFactor)) < -math.Log(alpha) {
		return suspected
	}
	return shown
}

// successesCollapsed tells a release that refuses its usual visitors from a burst of bad requests.
func (c *comparison) successesCollapsed() bool {
	expected := c.unserved.expected(c.sum.fresh)
	if float64(served(c.sum.fresh.Total)) > 1+expected/5 || c.unserved.length() < blockLength {
		return false
	}
	return expected >= provenAfter || c.unserved.length() >= longestBurst
}

// RefusesNearlyAll reports whether 4xx on routes that used to work amount to an outage.
func RefusesNearlyAll(c starling.TrafficCounts) bool {
	return c.Refused >= streakErrors && Unserved(c).ErrorRate() >= streakErrorRate
}

func (c *comparison) observeUnserved(in *reading, now time.Time) {
	if Unserved(in.fresh.Total).Errors > 0 {
		c.unserved.from, c.unserved.to = cmp.Or(c.unserved.from, now), now
	}
	total := c.sum.fresh.Total
	c.proven = c.proven || served(total) >= provenAfter && Unserved(total).ErrorRate() < streakErrorRate
}

// unservedToFail is the number of unserved requests at which a release that has served none fails, after longestWait.
const unservedToFail = 3

// failsItsFewVisitors reports whether a release that has had too few requests for any test has served none of them.
func (a *Analysis) failsItsFewVisitors() bool {
	var failed int64
	for _, c := range a.regions {
		if served(c.sum.fresh.Total) > 0 {
			return false
		}
		if c.servesNobody(falseAlarmRate) != nothing && (c.sum.fresh.Total.Refused == 0 || c.successesCollapsed()) {
			failed += Unserved(c.sum.fresh.Total).Errors
		}
	}
	return failed >= unservedToFail
}
