package traffic

import "time"

const (
	blockLength = 2 * time.Second // at least; it covers the differing delays of reports
	blockEvents = 4               // close a block before it has all its trials

	slowdown         = 1.4 // a request is slow if it takes this many times a quantile from before the rollout
	baselineSlowdown = 1.2 // the same for the previous release: lower, so that a shared slowdown always shows there first
	minSlowdown      = 5 * time.Millisecond
	minTimedHistory  = 20
)

// limits are the highest rate that must pass and the lowest that must not. A rate between them may do either.
type limits struct{ tolerated, harmful float64 }

func errorLimits(base float64) limits {
	return limits{min(1.5*base+0.005, base+(1-base)/3), min(2*base+0.015, base+(1-base)/2)}
}

// subject is the kind of request whose rate a signal tests.
type subject int

const (
	failedRequests subject = iota
	refusedRequests
	canceledRequests
	slowRequests
)

// signal tests one rate.
type signal struct {
	harm     string // describes a rise
	subject  subject
	quantile float64 // of slowRequests

	opened          time.Time
	fresh, baseline sample  // of the open block: the new release, and the previous one at the same time
	usual           float64 // requests of the open block that were no worse than their route under the previous release
	broken          float64 // the highest brokenRate in the open block
	// shared is the previous release's last blocks, and sharedRise how far their rate is above its own history. They are kept while the
	// new release's rate stays as high, to excuse an outage that outlasts the last machine with the previous release.
	shared     sample
	sharedRise float64

	differs, exceeds evidence // that the rate is above the baseline's; that it is above by more than is tolerated
	harmless         evidence
	untestable       bool // there is no usable history to compare with
}

func (s *signal) limits(base float64) limits {
	switch s.subject {
	case failedRequests:
		return errorLimits(base)
	case refusedRequests: // one client can cause many
		return errorLimits(base + 0.3*(1-base))
	case canceledRequests: // clients also leave for their own reasons
		return errorLimits(base + 0.05*(1-base))
	}
	tolerated := min(1, max(1-s.quantile, base+0.1))
	return limits{tolerated, min(1, tolerated+0.08)}
}

// measure counts the events in c. Each group of machines has its own reference, so their different speeds do not matter.
func (s *signal) measure(c, reference counts, factor float64) sample {
	switch {
	case s.subject == refusedRequests:
		return sample{float64(c.Refused), float64(Unserved(c).Requests)}
	case s.subject == canceledRequests:
		return sample{float64(c.Canceled), float64(c.Requests)}
	case s.subject == failedRequests:
		return sample{float64(c.Errors), float64(c.Requests)}
	case c.Requests == 0:
		return sample{}
	}
	usual := reference.Quantile(s.quantile + quantileMargin(s.quantile, reference.Timed()))
	extra := (factor - 1) * max(float64(usual), float64(minSlowdown)/(slowdown-1))
	return sample{c.SlowerThan(usual + time.Duration(extra)), float64(c.Timed())}
}

// testable reports whether there is something to compare with.
func (s *signal) testable(in *reading, history counts) bool {
	switch s.subject {
	case refusedRequests: // clients change too much to compare with another time
		return in.baseline.Machines > 0
	case canceledRequests:
		return history.Requests >= minTimedHistory && 2*history.Canceled <= history.Requests
	case slowRequests:
		return history.Timed() >= minTimedHistory
	}
	return true
}

// suspend drops the evidence of a signal that cannot be tested.
func (s *signal) suspend() {
	*s = signal{harm: s.harm, subject: s.subject, quantile: s.quantile, untestable: true}
}

func (s *signal) usualIn(c counts) float64 {
	if s.subject == slowRequests {
		return float64(c.UsualLatency)
	}
	return float64(c.UsualErrors)
}

// discountMix removes the open block's events that are due to more requests for routes that were always slow or failing.
func (s *signal) discountMix(history sample) {
	switch f := &s.fresh; {
	case s.subject == failedRequests:
		f.events -= max(0, s.usual-history.rate()*f.trials)
	case s.subject == slowRequests && s.usual >= 0.9*f.trials:
		f.events = min(f.events, max(0, f.trials-s.usual))
	}
}

func (s *signal) observe(in *reading, decisive bool, now time.Time) {
	history := in.history()
	if s.untestable = !s.testable(in, history); s.untestable {
		s.suspend()
		return
	}
	if s.opened.IsZero() {
		s.opened = now
	}
	s.fresh = s.fresh.add(s.measure(in.fresh.Total, history, slowdown))
	s.usual += s.usualIn(in.fresh.Total)
	theirs := longEnough(in.baseline.Before, history)
	s.baseline = s.baseline.add(s.measure(in.baseline.Total, theirs, baselineSlowdown))
	if s.quantile == 0 {
		s.broken = max(s.broken, brokenRate(s.measure(in.baseline.Before, theirs, 1), s.measure(in.fresh.Before, history, 1)))
	}
	full := s.fresh.trials >= 50 || s.quantile == 0 && s.fresh.events >= blockEvents || s.quantile > 0 && s.fresh.events >= 5*blockEvents
	if full && now.Sub(s.opened) >= blockLength {
		s.baseline, s.broken = withoutBroken(s.baseline, s.broken), 0
		s.followBaseline(s.measure(theirs, theirs, baselineSlowdown))
		before := s.measure(history, history, slowdown)
		s.discountMix(before)
		s.closeBlock(before, decisive)
		s.opened, s.fresh, s.baseline, s.usual = now, sample{}, sample{}, 0
	}
}

// followBaseline updates shared with the open block.
func (s *signal) followBaseline(baselineHistory sample) {
	const remembered = 50 // trials of earlier blocks
	switch {
	case hasBaseline(s.fresh, s.baseline):
		earlier := min(s.shared.trials, remembered)
		s.shared = s.baseline.add(sample{earlier * s.shared.rate(), earlier})
		s.sharedRise = max(0, s.shared.lowerRate()-baselineHistory.rate())
	case s.fresh.rate() < s.shared.rate()/8:
		s.shared, s.sharedRise = sample{}, 0
	}
}

// closeBlock adds the open block to the evidence. Unless it is decisive, it can delay a wave but not fail it.
func (s *signal) closeBlock(history sample, decisive bool) {
	if decisive && (hasBaseline(s.fresh, s.baseline) || s.shared.rate() <= s.limits(history.rate()).harmful) {
		tested, rate := difference(s.fresh, s.baseline, history)
		s.differs.observe(higher(), tested, rate)
	}
	s.exceeds.observe(higher(), s.fresh, s.limits(min(1, max(history.rate()+s.sharedRise, s.shared.lowerRate()))).tolerated)
	s.harmless.observe(lower(), s.fresh, s.limits(history.rate()).harmful) // not relative to shared: an outage shows nothing about a release
}

// hasBaseline reports whether the previous release has enough of the traffic to be compared with.
func hasBaseline(fresh, baseline sample) bool { return baseline.trials >= max(1, fresh.trials/10) }

// difference returns a sample and the rate that it has if the releases are alike. With a baseline, each event belongs to the new release
// with the probability of its share of the trials, whatever the common rate is and however it changes.
func difference(fresh, baseline, history sample) (sample, float64) {
	if !hasBaseline(fresh, baseline) {
		return fresh, history.upperRate()
	}
	both := fresh.add(baseline)
	return sample{fresh.events, both.events}, fresh.trials / both.trials
}
