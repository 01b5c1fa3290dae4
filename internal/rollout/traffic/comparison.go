package traffic

import (
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	falseAlarmRate  = 0.01 // of a deployment, split evenly among its regions and their tests
	testsPerRegion  = 5
	outageRate      = 0.1  // a rise of the previous release's error rate from which latencies are not comparable
	maxBaselineRate = 0.5  // of errors before the rollout: such a baseline cannot show an outage, so other regions are added
	smallEffectRate = 0.05 // probability, for each test, that a real but tolerated difference fails the release
	missRate        = 0.02 // probability, for each wave, that a harmful rate passes
)

// reading is the traffic since the previous reading: fresh on the new release, and baseline on all others.
type reading struct {
	fresh, baseline starling.ReleaseTraffic
}

// history returns the earlier traffic of the machines that have switched or, if they had too little, that of the others too.
func (r *reading) history() counts { return longEnough(r.fresh.Before, r.baseline.Before) }

func longEnough(own, other counts) counts {
	if own.Requests < minTimedHistory {
		return own.Add(other)
	}
	return own
}

func (r *reading) accumulate(in *reading) {
	fresh, baseline := r.fresh.Total.Add(in.fresh.Total), r.baseline.Total.Add(in.baseline.Total)
	*r = *in
	r.fresh.Total, r.baseline.Total = fresh, baseline
}

// comparison holds the tests of one set of machines.
type comparison struct {
	rules
	signals      [5]signal // errors first
	machines     int       // on the new release at switchedAt
	switchedAt   time.Time
	warming      bool
	lostSessions bool // see mayHaveLostSessions

	sum, suspected reading // sum since the start; suspected since the tests last suspected no harm
	streak         streak
	balancer       balancer
	sparse         sparse

	unserved period // from the first request that was failed or refused to the last
	proven   bool   // see provenAfter
}

func newComparison(r rules) *comparison {
	return &comparison{rules: r, signals: [5]signal{
		{harm: "errors have risen"},
		{harm: "more clients give up", subject: canceledRequests},
		{harm: "pages that worked now answer with 4xx", subject: refusedRequests},
		{harm: "the median latency has risen", subject: slowRequests, quantile: 0.5},
		{harm: "the slowest requests have become slower", subject: slowRequests, quantile: 0.9},
	}}
}

func (c *comparison) observe(in *reading, warmUp time.Duration, now time.Time) {
	if n := in.fresh.Machines; n > c.machines+c.machines/10 {
		c.machines, c.switchedAt = n, now
	}
	if !c.suspect() && c.signals[0].fresh.trials == 0 {
		c.suspected = reading{}
	}
	c.sum.accumulate(in)
	if c.warming = now.Sub(c.switchedAt) < warmUp; c.warming {
		in = in.withTimeoutsCanceled()
	}
	c.suspected.accumulate(in)
	c.lostSessions = c.mayHaveLostSessions(warmUp, now)
	endsOutage, sharedOutage := c.sum.endsOutage(), c.signals[0].sharedRise >= outageRate
	for i := range c.signals {
		switch s := &c.signals[i]; {
		case s.subject == failedRequests && c.sum.hidErrors():
			s.suspend()
		case s.subject == failedRequests:
			s.observe(in, true, now)
		case s.subject == refusedRequests:
			s.observe(in, !c.lostSessions, now)
		case endsOutage:
			s.suspend()
		case s.subject == canceledRequests:
			s.observe(in, !c.warming, now)
		default:
			s.observe(in, !c.warming && !sharedOutage, now)
		}
	}
	c.streak.observe(in, now)
	c.sparse.observe(in.fresh.Total, now)
	c.balancer.observe(in, now)
	c.observeUnserved(in, now)
}

// withTimeoutsCanceled makes the new release's timeouts hold its wave, instead of failing it.
func (r reading) withTimeoutsCanceled() *reading {
	c := &r.fresh.Total
	c.Errors, c.Canceled, c.TimedOut = c.Errors-c.TimedOut, c.Canceled+c.TimedOut, 0
	return &r
}

// suspect reports whether the evidence so far points to harm.
func (c *comparison) suspect() bool {
	return c.alarming() || c.failsManyOfFew(sparseEvidence) != nothing
}

// alarming reports whether the suspicion is strong enough to hold a wave even if its deployment then misses the deadline.
func (c *comparison) alarming() bool {
	if max(c.servesNobody(falseAlarmRate), c.balancer.probesFail(), c.balancer.visitorsMoved(c.switchedAt)) != nothing {
		return true
	}
	return c.streak.fresh.Total.Errors > 1 || c.hangs() || slices.ContainsFunc(c.signals[:], func(s signal) bool { return s.exceeds.value() > 1 })
}

// hangs reports whether far more requests are waiting than the history explains. They are counted only when they end or time
// out, so the wave must not pass on the others.
func (c *comparison) hangs() bool {
	fresh, history := &c.sum.fresh, c.sum.history()
	if fresh.Waiting < blockEvents || history.Requests < minTimedHistory {
		return false
	}
	usual := (history.SlowerThan(starling.SlowResponse) + float64(history.Errors+history.Canceled)) / float64(history.Requests)
	return float64(fresh.Waiting)/float64(fresh.Waiting+fresh.Recent.Requests) > errorLimits(5*usual).harmful && 5*usual < 1
}

func (c *comparison) harmless() bool {
	return !slices.ContainsFunc(c.signals[:], func(s signal) bool {
		return !s.untestable && s.subject != refusedRequests && s.harmless.value() < 1/missRate
	})
}

// harm describes what a test has shown at the level alpha, or returns "". neverServed: see totalFailureErrors.
func (c *comparison) harm(alpha float64, neverServed bool) string {
	if reason := c.streakHarm(alpha, neverServed); reason != "" {
		return reason
	}
	if c.servesNobody(alpha) == shown {
		return "nearly every request gets 4xx or fails: " + c.sum.String()
	}
	for i := range c.signals {
		if s := &c.signals[i]; s.differs.value() >= c.evidenceNeeded(alpha) && s.exceeds.value() >= 1/smallEffectRate {
			return s.harm + ": " + c.suspected.String()
		}
	}
	if c.failsManyOfFew(sparseEvidence) == shown {
		return c.signals[0].harm + ": " + c.sum.String()
	}
	return c.droppedHarm()
}

// compared returns the traffic that the new release is compared with, and its name for messages.
func (r *reading) compared() (counts, string) {
	if r.baseline.Total.Requests >= max(1, r.fresh.Total.Requests/10) && r.brokenErrorRate() == 0 {
		return r.baseline.Total, "previous release"
	}
	return r.history(), "before the switch"
}

func (r *reading) String() string {
	old, what := r.compared()
	text := describe(r.fresh.Total)
	if r.fresh.Waiting > 0 {
		text += fmt.Sprintf(", %d more still unanswered", r.fresh.Waiting)
	}
	if r.fresh.BrokenBefore.Requests > 0 {
		text += ", without machines that already had errors"
	}
	return fmt.Sprintf("%s (%s: %s)", text, what, describe(old))
}

// describe summarizes counts for people.
func describe(c starling.TrafficCounts) string {
	if c.Requests == 0 {
		return "no requests"
	}
	text := fmt.Sprintf("%d of %d requests failed", c.Errors, c.Requests)
	if c.ClientErrors > 0 {
		text += fmt.Sprintf(", %d answered with 4xx", c.ClientErrors)
	}
	if c.Foreign > 0 {
		text += fmt.Sprintf(", %d for files that it need not have", c.Foreign)
	}
	if c.Canceled > 0 {
		text += fmt.Sprintf(", %d canceled", c.Canceled)
	}
	if c.Timed() > 0 {
		text += fmt.Sprintf(", median %.1f ms, p90 %.1f ms", 1000*c.Quantile(0.5).Seconds(), 1000*c.Quantile(0.9).Seconds())
	}
	return text
}
