package trafficsim

import (
	"cmp"
	"math"
	"math/rand/v2"
	"strconv"

	"github.com/starlingdeploy/starling/internal/rollout/traffic"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	baseErrorRate          = 0.001
	raisedErrorRate        = 0.02
	oldRelease, newRelease = "old", "new"
)

// fleet generates the requests of one rollout. Times are seconds since its start.
type fleet struct {
	rng      *rand.Rand
	fault    Case
	rate     float64 // requests per second, between surges
	machines []*machine

	latency, spread      float64 // the median in seconds, and the standard deviation of its logarithm
	warmUp, coldSlowdown float64
	addedErrors          float64
	surge, outage        period
	requests             int // on the new release
}

type machine struct {
	name, region               string
	share, slowdown, errorRate float64
	burst                      period
	nextRequest, switchedAt    float64

	meter   *traffic.Meter
	release string
	unread  starling.TrafficCounts
	readAt  float64
	report  *starling.TrafficReport
}

// period is a time with a raised error rate or load.
type period struct{ from, to, level float64 }

func (p period) at(t float64) float64 {
	if p.from <= t && t < p.to {
		return p.level
	}
	return 0
}

func (f *fleet) between(low, high float64) float64 { return low + (high-low)*f.rng.Float64() }

func (f *fleet) logBetween(low, high float64) float64 {
	return low * math.Pow(high/low, f.rng.Float64())
}

// renew draws periods of 0.5 to 5 s, on average gap apart, until one ends after t.
func (f *fleet) renew(p *period, t, gap, low, high float64) {
	for p.to <= t {
		p.from = p.to + gap*f.rng.ExpFloat64()
		p.to, p.level = p.from+f.between(0.5, 5), f.between(low, high)
	}
}

// shape limits what newFleet draws. Zero values limit nothing.
type shape struct {
	machines int
	maxRate  float64 // requests per second

	// With machineRate, all machines are in one region, work, and get so many requests per second. The release starts warm.
	machineRate float64
	addedErrors float64 // share of the new release's requests
}

// newFleet returns a fleet, and the time at which its traffic starts.
func newFleet(fault Case, seed uint64, s shape) (f *fleet, start float64) {
	f = &fleet{rng: rand.New(rand.NewPCG(seed, 0)), fault: fault}
	f.rate, f.latency, f.spread = f.logBetween(1, cmp.Or(s.maxRate, 10_000)), f.logBetween(0.01, 0.5), f.between(0.1, 1)
	if f.addedErrors = s.addedErrors; s.machineRate > 0 {
		f.rate = s.machineRate * float64(s.machines)
	}
	start = -min(3600, max(300, 30_000/f.rate))
	f.surge.to = start
	if f.warmUp = f.between(5, 25); f.rng.IntN(2) == 0 {
		f.coldSlowdown = f.between(1, 4)
	}
	size, regions := []int{1, 2, 4, 10, 30}[f.rng.IntN(5)], 1+2*f.rng.IntN(2)
	if size = cmp.Or(s.machines, size); s.machineRate > 0 {
		regions, f.coldSlowdown = 1, 0
	}
	if fault == SharedOutage {
		size, f.outage.from = max(2, size), f.between(-5, 3)
		f.outage.to, f.outage.level = f.outage.from+f.logBetween(5, 600), min(1, f.between(0.2, 1.5))
	}
	var weights float64
	for i := range size {
		m := &machine{
			name: strconv.Itoa(i), region: strconv.Itoa(i % regions), share: f.logBetween(0.5, 2), slowdown: f.logBetween(0.7, 1.5), errorRate: baseErrorRate,
			burst: period{to: start}, nextRequest: start, switchedAt: math.Inf(1), meter: traffic.NewMeter(clock(start)), release: oldRelease,
		}
		m.meter.Run(oldRelease)
		f.machines, weights = append(f.machines, m), weights+m.share
	}
	for _, m := range f.machines {
		if m.share /= weights; s.machineRate > 0 {
			m.share = 1 / float64(size)
		}
	}
	if s.machineRate == 0 && size >= 4 && f.rng.IntN(4) == 0 {
		broken := f.machines[f.rng.IntN(size)]
		broken.errorRate, broken.slowdown = f.between(0.2, 1), 5
	}
	return f, start
}

// serve answers the requests that arrive until a time.
func (f *fleet) serve(until float64) {
	for _, m := range f.machines {
		for m.nextRequest < until {
			f.answer(m, m.nextRequest)
			m.nextRequest += f.rng.ExpFloat64() / (f.rate * m.share * (1 + f.surge.at(m.nextRequest)))
		}
	}
	f.renew(&f.surge, until, 60, 1, 4)
}

func (f *fleet) answer(m *machine, t float64) {
	f.renew(&m.burst, t, 600, 0.05, 0.6)
	errorRate, latency := m.errorRate+m.burst.at(t)+f.outage.at(t), f.latency*m.slowdown*(1+5*(m.burst.at(t)+f.outage.at(t)))
	if m.release == newRelease {
		f.requests++
		errorRate += f.addedErrors
		latency *= 1 + f.coldSlowdown*max(0, 1-(t-m.switchedAt)/f.warmUp)
		switch f.fault {
		case AllFail:
			errorRate = 1
		case MoreErrors:
			errorRate += raisedErrorRate - baseErrorRate
		case Slower:
			latency *= 2
		case Identical, SharedOutage:
		}
	}
	if m.unread.Requests++; f.rng.Float64() < errorRate {
		m.unread.Errors++
		return
	}
	if m.unread.Latency == nil {
		m.unread.Latency = make([]int64, starling.LatencyBuckets)
	}
	m.unread.Latency[starling.LatencyBucket(duration(latency*math.Exp(f.spread*f.rng.NormFloat64())))]++
}

// read passes the new counts to the machine's meter, as its agent does.
func (m *machine) read(t float64) {
	if m.readAt = t; m.unread.Requests > 0 || m.report == nil {
		m.meter.Add(m.release, m.unread, clock(t))
		m.unread, m.report = starling.TrafficCounts{}, m.meter.Report(clock(t), false)
	}
}
