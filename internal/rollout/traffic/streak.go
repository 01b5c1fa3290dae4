package traffic

import (
	"math"
	"time"
)

const (
	streakErrorRate    = 0.9
	streakBaselineRate = 0.25
	streakErrors       = 10 // three times as many for a later streak
	streakOddsFactor   = 32

	// A streak that began with the release only has to outlast the delay of the baseline's reports. A later one must also outlast a burst.
	firstStreakLength = 750 * time.Millisecond
	laterStreakLength = 10 * time.Second

	// totalFailureErrors is how many requests must fail, with no success on any machine, until a machine's earlier errors no longer
	// explain them. Otherwise a broken machine in the first wave would let such a release into the second.
	totalFailureErrors = 25
)

// streak is a period in which nearly all requests to the new release fail.
type streak struct {
	reading
	before   counts
	broken   float64 // the highest brokenRate
	from, to time.Time
}

func (s *streak) observe(in *reading, now time.Time) {
	if in.fresh.Total.Errors > 0 {
		if s.to = now; s.fresh.Total.Errors == 0 {
			s.from, s.before = now, in.history()
		}
	}
	s.broken = max(s.broken, in.brokenErrorRate())
	if s.accumulate(in); s.fresh.Total.ErrorRate() < streakErrorRate {
		s.reading, s.broken = reading{}, 0
	}
}

// streakHarm describes what the streak shows at the level alpha, or returns "". neverServed: see totalFailureErrors.
func (c *comparison) streakHarm(alpha float64, neverServed bool) string {
	s := &c.streak
	fresh, baseline, history := errorsOf(s.fresh.Total), withoutBroken(errorsOf(s.baseline.Total), s.broken), errorsOf(s.before)
	length, least := firstStreakLength, float64(streakErrors)
	if c.sum.fresh.Total.ErrorRate() < streakErrorRate {
		length, least = laterStreakLength, 3*streakErrors
	}
	others := c.signals[0].shared.rate()
	if hasBaseline(fresh, baseline) {
		others = baseline.rate()
	}
	exceeds := func(s sample, rate float64) bool { return s.logRatio(rate, streakOddsFactor) >= -math.Log(alpha) }
	switch {
	case s.to.Sub(s.from) < length, fresh.events < least, others >= streakBaselineRate, !exceeds(difference(fresh, baseline, history)):
		return ""
	case exceeds(fresh, errorLimits(history.upperRate()).tolerated):
		return "nearly every request fails: " + s.String()
	case neverServed:
		return "no request has succeeded: " + s.String() + "; check these machines too, because before the switch " + describe(s.before)
	}
	return ""
}

func errorsOf(c counts) sample { return sample{float64(c.Errors), float64(c.Requests)} }
