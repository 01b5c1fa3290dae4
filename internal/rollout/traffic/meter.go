package traffic

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	slotLength      = 5 * time.Second
	slotRequests    = 20 // a slot of history stays open until it has so many, so a quiet machine remembers longer
	historySlots    = 60
	meteredReleases = 3
)

// Meter keeps the traffic of one app on one machine. It is for one goroutine at a time.
type Meter struct {
	stream     uint64
	releases   []*meteredRelease // the last one runs
	before     counts
	rateBefore float64
	previous   string

	Waiting int64 // of the running release, for the next Report
}

type meteredRelease struct {
	deployment      string
	total           counts
	recent, history []slot    // oldest first
	readAt          time.Time // of the last Add
	rejected        bool
}

type slot struct {
	counts
	start time.Time
	after time.Time // the reading before its first
}

// NewMeter returns an empty meter.
func NewMeter(now time.Time) *Meter { return &Meter{stream: streamAt(now)} }

func streamAt(now time.Time) uint64 { return uint64(max(1, now.UnixMicro())) }

// Run notes which release answers from now on. It does nothing if that one already does.
func (m *Meter) Run(deployment string) {
	r := &meteredRelease{deployment: deployment}
	i := m.find(deployment)
	if i >= 0 && i == len(m.releases)-1 {
		return
	}
	m.BeginRollout()
	if i >= 0 { // a revert: the release keeps its history
		r.history = m.releases[i].history
		m.releases = slices.Delete(m.releases, i, i+1)
	}
	m.releases = append(m.releases[max(0, len(m.releases)+1-meteredReleases):], r)
}

func (m *Meter) find(deployment string) int {
	return slices.IndexFunc(m.releases, func(r *meteredRelease) bool { return r.deployment == deployment })
}

// BeginRollout notes that machines have begun to switch to another release than the one that runs here.
func (m *Meter) BeginRollout() {
	if n := len(m.releases); n > 0 && !m.releases[n-1].rejected {
		r := m.releases[n-1]
		// After a revert and a restart, before may be all that is known of this release.
		if history := steadyHistory(r.history); m.previous != r.deployment || history.Requests >= min(slotRequests, m.before.Requests) {
			m.before, m.previous = history, r.deployment
		}
		if recent := r.lastMinute(r.readAt); recent.Probes > 0 { // without visitors, a slot of history never closes
			m.before.Probes, m.before.FailedProbes = recent.Probes, recent.FailedProbes
		}
		m.rateBefore = r.steadyRate()
	}
}

func (r *meteredRelease) lastMinute(now time.Time) (sum counts) {
	for _, s := range r.recent {
		if now.Sub(s.start) < starling.RecentTraffic {
			sum = sum.Add(s.counts)
		}
	}
	return sum
}

// steadyRate returns the successful requests per second since their last pause.
func (r *meteredRelease) steadyRate() float64 {
	var sum int64
	since := r.readAt
	for _, s := range slices.Backward(r.recent) {
		if n := served(s.counts); n > 0 && since.Sub(s.start) < quietIfUsed {
			sum, since = sum+n, s.after
		}
	}
	if r.readAt.Sub(since) < slotLength {
		return 0
	}
	return float64(sum) / r.readAt.Sub(since).Seconds()
}

// Reject notes that a release's deployment did not succeed. The next release is compared with the one before it.
func (m *Meter) Reject(deployment string) {
	if i := m.find(deployment); i >= 0 {
		m.releases[i].rejected = true
	}
}

// RestoreBefore takes Before and Previous from an earlier meter's report on the running release.
func (m *Meter) RestoreBefore(t starling.ReleaseTraffic) { m.before, m.previous = t.Before, t.Previous }

// Add counts requests that a release has answered since the last call. It ignores releases that were not passed to Run.
func (m *Meter) Add(deployment string, c starling.TrafficCounts, now time.Time) {
	i := m.find(deployment)
	if i < 0 {
		return
	}
	r := m.releases[i]
	if s := (slot{c, now, cmp.Or(r.readAt, now)}); c.Requests+c.Probes+c.LoggedProbes > 0 {
		r.total = r.total.Add(c)
		r.recent = addToSlots(r.recent, s, 0, int(starling.RecentTraffic/slotLength))
		r.history = addToSlots(r.history, s, slotRequests, historySlots)
	}
	r.readAt = now
}

func addToSlots(slots []slot, s slot, minRequests int64, keep int) []slot {
	if i := len(slots) - 1; i >= 0 && (s.start.Sub(slots[i].start) < slotLength || slots[i].Requests < minRequests) {
		slots[i].counts = slots[i].Add(s.counts)
		return slots
	}
	return append(slots[max(0, len(slots)+1-keep):], s)
}

// steadyHistory sums the slots whose error rate resembles the present one. An outage that has ended therefore does not
// excuse the next release, and one that continues does.
func steadyHistory(slots []slot) (sum counts) {
	if n := len(slots); n > 2 && slots[n-1].ErrorRate() < streakBaselineRate && Worse(slots[n-1].counts, slots[n-3].counts) {
		slots = slots[:n-2] // probably a burst
	}
	for _, s := range slices.Backward(slots) {
		if sum.Requests < slotRequests/2 || alike(s.counts, sum) {
			sum = sum.Add(s.counts)
		}
	}
	return sum
}

// alike reports whether neither of two periods has clearly more errors, or refuses most requests while the other does not.
func alike(a, b counts) bool {
	worse := func(a, b counts) bool {
		return Worse(a, b) || Unserved(a).ErrorRate() >= maxBaselineRate && Worse(Unserved(a), Unserved(b))
	}
	return !worse(a, b) && !worse(b, a)
}

// Worse reports whether the error rate of a is harmfully above that of b, by at least four standard deviations and five errors.
func Worse(a, b starling.TrafficCounts) bool {
	if a.Errors < 5 || b.Requests == 0 || a.ErrorRate() <= errorLimits(b.ErrorRate()).harmful {
		return false
	}
	pooled := float64(a.Errors+b.Errors) / float64(a.Requests+b.Requests)
	return a.ErrorRate()-b.ErrorRate() > 4*math.Sqrt(pooled*(1-pooled)*(1/float64(a.Requests)+1/float64(b.Requests)))
}

// Report returns the traffic of the running release, or nil before the first Run.
func (m *Meter) Report(now time.Time, crashed bool) *starling.TrafficReport {
	if len(m.releases) == 0 {
		return nil
	}
	r := m.releases[len(m.releases)-1]
	t := starling.ReleaseTraffic{Deployment: r.deployment, Machines: 1, Waiting: m.Waiting, Total: r.total, Before: m.before, Previous: m.previous}
	t.Recent, t.RateBefore = r.lastMinute(now), m.rateBefore
	if crashed {
		t.Crashed = 1
	}
	return &starling.TrafficReport{Stream: m.stream, Releases: []starling.ReleaseTraffic{t}}
}
