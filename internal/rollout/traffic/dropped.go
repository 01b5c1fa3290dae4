package traffic

import (
	"cmp"
	"fmt"
	"math"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// A release that its load balancer has dropped gets no requests that could fail. Two things show it: the balancer's
// probes fail, or the release's visitors appear on the previous one.

const (
	droppedFor      = 10 * time.Second // at least, and until the warm-up is over
	droppedWithin   = 35 * time.Second // balancers act on failed probes within this time
	minFailedProbes = 3
	minMovedVisits  = 15
)

// finding is the result of a test so far.
type finding int

const (
	nothing finding = iota
	suspected
	shown
)

// period is the traffic between two times.
type period struct {
	reading
	from, to time.Time
}

func (p *period) length() time.Duration { return p.to.Sub(p.from) }

// expected returns how many visitors some machines would have served at their rate from before the rollout.
func (p *period) expected(t starling.ReleaseTraffic) float64 {
	return t.RateBefore * p.length().Seconds()
}

// balancer follows what a load balancer does with the new release.
type balancer struct {
	failing period // in which most probes have failed
	idle    period // in which it has served hardly any of its usual visitors
}

func (b *balancer) observe(in *reading, now time.Time) {
	if b.failing.accumulate(in); in.fresh.Total.FailedProbes > 0 {
		b.failing.from, b.failing.to = cmp.Or(b.failing.from, now), now
	}
	if probesOf(b.failing.fresh.Total).rate() <= 0.5 || in.fresh.Total.Probes > 2*in.fresh.Total.FailedProbes {
		b.failing = period{}
	}
	if b.idle.allCrashed() && !in.allCrashed() {
		b.idle = period{}
	}
	b.idle.accumulate(in)
	b.idle.to = now
	if b.idle.from.IsZero() || float64(served(b.idle.fresh.Total)) > 1+b.idle.expected(b.idle.fresh)/10 {
		b.idle = period{from: now, to: now}
	}
}

// allCrashed reports whether the release has crashed on all its machines. Starling's endpoint list may then have diverted its
// visitors, and max_failed judges that case.
func (r *reading) allCrashed() bool {
	return r.fresh.Crashed > 0 && r.fresh.Crashed >= r.fresh.Machines
}

func probesOf(c counts) sample { return sample{float64(c.FailedProbes), float64(c.Probes)} }

func (b *balancer) probesFail() finding {
	p := &b.failing
	failed, idle := p.fresh.Total.FailedProbes, b.idle.length() >= droppedFor
	switch {
	case failed == 0, p.fresh.Before.Probes == 0:
		return nothing
	case max(probesOf(p.fresh.Before).rate(), probesOf(p.baseline.Total).rate()) >= streakBaselineRate:
		return nothing
	case idle && failed >= minFailedProbes && p.length() >= droppedFor:
		return shown
	case b.idle.to.Sub(p.from) < droppedWithin:
		return suspected
	}
	return nothing // visitors still arrive, so these probes do not route them
}

func (b *balancer) describeProbes() string {
	now, before := b.failing.fresh.Total, b.failing.fresh.Before
	return fmt.Sprintf("it fails the load balancer's health checks, and serves no visitors: %d of %d checks failed (before the switch: %d of %d)",
		now.FailedProbes, now.Probes, before.FailedProbes, before.Probes)
}

// visitorsMoved tells a dropped release from one whose visitors have left, by the rise of the previous release's traffic.
func (b *balancer) visitorsMoved(switchedAt time.Time) finding {
	p := &b.idle
	missing, usual := p.expected(p.fresh), p.expected(p.baseline)
	switch rise := float64(served(p.baseline.Total)) - usual; {
	case p.from.Sub(switchedAt) > droppedWithin, usual == 0:
		return nothing
	case p.allCrashed():
		return nothing
	case p.length() < blockLength, missing < blockEvents, rise+2*math.Sqrt(usual+missing) < missing/2:
		return nothing
	case p.length() >= 2*droppedFor && missing >= minMovedVisits && rise >= max(missing/2, 3*math.Sqrt(usual)):
		return shown
	}
	return suspected
}

func (c *comparison) droppedHarm() string {
	switch b := &c.balancer; {
	case c.warming:
	case b.probesFail() == shown:
		return b.describeProbes()
	case b.visitorsMoved(c.switchedAt) == shown:
		return fmt.Sprintf("its traffic has moved to the previous release: it served %d requests in %s instead of about %.0f; check why the load balancer avoids it",
			served(b.idle.fresh.Total), b.idle.length().Round(time.Second), b.idle.expected(b.idle.fresh))
	}
	return ""
}

// unrecognizedProbes describes a release that still answers the balancer's probes with 400 or 404, or returns "".
// One that is merely not ready answers otherwise.
func (a *Analysis) unrecognizedProbes() string {
	for _, region := range a.regionNames() {
		b := &a.regions[region].balancer
		if p := b.failing.fresh.Total; b.probesFail() == shown && 2*p.UnrecognizedProbes > p.FailedProbes {
			return "in region " + region + ", " + b.describeProbes()
		}
	}
	return ""
}
