package starling

import (
	"math"
	"slices"
	"time"
)

// Sizes of traffic reports.
const (
	LatencyBuckets     = 73 // four for each doubling, from 250 µs to about a minute
	MaxTrafficReleases = 4
	SlowResponse       = time.Second
	RecentTraffic      = time.Minute // the period of ReleaseTraffic.Recent

	firstLatencyBound  = 250 * time.Microsecond
	bucketsPerDoubling = 4
	maxTrafficCount    = 1 << 50 // keeps sums from overflowing
)

// LatencyBucket returns the index of a latency in TrafficCounts.Latency.
func LatencyBucket(d time.Duration) int {
	if d <= firstLatencyBound {
		return 0
	}
	return min(int(math.Ceil(bucketPosition(d))), LatencyBuckets-1)
}

func bucketPosition(d time.Duration) float64 {
	return bucketsPerDoubling * math.Log2(float64(d)/float64(firstLatencyBound))
}

// LatencyBound returns the upper bound of a bucket. Fractions interpolate.
func LatencyBound(bucket float64) time.Duration {
	return time.Duration(float64(firstLatencyBound) * math.Exp2(bucket/bucketsPerDoubling))
}

// TrafficCounts counts HTTP requests. Its methods never modify their operands.
type TrafficCounts struct {
	Requests int64 `json:"requests"`
	Errors   int64 `json:"errors,omitempty"`
	// Canceled are the other requests whose client left before the end of the response.
	Canceled int64 `json:"canceled,omitempty"`
	// Latency counts the successful responses. Bucket i ends at 250 µs × 2^(i/4). Trailing zeros may be omitted.
	Latency []int64 `json:"latency,omitempty"`

	// ClientErrors are responses with status 4xx. Refused are those of them whose route has been served before.
	ClientErrors int64 `json:"client_errors,omitempty"`
	Refused      int64 `json:"refused,omitempty"`
	// Unrecognized are the Refused with status 400 or 404, which is rarely intended.
	Unrecognized int64 `json:"unrecognized,omitempty"`
	// Foreign are the Requests for files that the release need not have, such as another release's scripts.
	Foreign int64 `json:"foreign,omitempty"`
	// ClosedRoute are the Requests to routes that the previous release served, and that this one has only refused or failed.
	// Reopened retracts those of a route that has served a visitor since. Both are only displayed.
	ClosedRoute int64 `json:"closed_route,omitempty"`
	Reopened    int64 `json:"reopened,omitempty"`
	// TimedOut are the Errors that had no response in time.
	TimedOut int64 `json:"timed_out,omitempty"`
	// UsualErrors and UsualLatency are the Errors and timed responses that were no worse than their route's under the previous release.
	UsualErrors  int64 `json:"usual_errors,omitempty"`
	UsualLatency int64 `json:"usual_latency,omitempty"`

	// Probes are the health checks of load balancers. They are not among the Requests.
	Probes       int64 `json:"probes,omitempty"`
	FailedProbes int64 `json:"failed_probes,omitempty"`
	// UnrecognizedProbes are the FailedProbes with status 400 or 404.
	UnrecognizedProbes int64 `json:"unrecognized_probes,omitempty"`
	// LoggedProbes are those that metrics and the access log show as requests, and LoggedProbeErrors as errors.
	LoggedProbes      int64 `json:"logged_probes,omitempty"`
	LoggedProbeErrors int64 `json:"logged_probe_errors,omitempty"`
}

// AsLogged returns counts whose Requests and Errors agree with the access log.
func (c TrafficCounts) AsLogged() TrafficCounts {
	return TrafficCounts{Requests: c.Requests + c.LoggedProbes, Errors: c.Errors + c.LoggedProbeErrors, Canceled: c.Canceled, Latency: c.Latency}
}

// Add returns the sum of two counts.
func (c TrafficCounts) Add(o TrafficCounts) TrafficCounts { return c.combine(o, 1) }

// Since returns what a counter has counted since an earlier reading, or nothing if it was reset in between.
func (c TrafficCounts) Since(earlier TrafficCounts) TrafficCounts {
	if d := c.combine(earlier, -1); d.Requests+d.Probes+d.LoggedProbes > 0 && d.valid() {
		return d
	}
	return TrafficCounts{}
}

func (c TrafficCounts) combine(o TrafficCounts, sign int64) TrafficCounts {
	if len(o.Latency) > 0 {
		sum := make([]int64, max(len(c.Latency), len(o.Latency)))
		copy(sum, c.Latency)
		for i, n := range o.Latency {
			sum[i] += sign * n
		}
		c.Latency = sum
	}
	c.Requests += sign * o.Requests
	c.Errors += sign * o.Errors
	c.Canceled += sign * o.Canceled
	c.ClientErrors += sign * o.ClientErrors
	c.Refused += sign * o.Refused
	c.Unrecognized += sign * o.Unrecognized
	c.Foreign += sign * o.Foreign
	c.ClosedRoute += sign * o.ClosedRoute
	c.Reopened += sign * o.Reopened
	c.TimedOut += sign * o.TimedOut
	c.UsualErrors += sign * o.UsualErrors
	c.UsualLatency += sign * o.UsualLatency
	c.Probes += sign * o.Probes
	c.FailedProbes += sign * o.FailedProbes
	c.UnrecognizedProbes += sign * o.UnrecognizedProbes
	c.LoggedProbes += sign * o.LoggedProbes
	c.LoggedProbeErrors += sign * o.LoggedProbeErrors
	return c
}

func (c TrafficCounts) valid() bool {
	for _, n := range [...]struct{ part, whole int64 }{
		{c.Requests, maxTrafficCount}, {c.Errors, c.Requests}, {c.Canceled, c.Requests}, {c.UsualLatency, c.Requests},
		{c.ClientErrors, c.Requests - c.Errors}, {c.Refused, c.ClientErrors}, {c.TimedOut, c.Errors}, {c.UsualErrors, c.Errors},
		{c.Probes, maxTrafficCount}, {c.FailedProbes, c.Probes}, {int64(len(c.Latency)), LatencyBuckets},
		{c.LoggedProbes, maxTrafficCount}, {c.LoggedProbeErrors, c.LoggedProbes},
		{c.Unrecognized, c.Refused}, {c.UnrecognizedProbes, c.FailedProbes},
		{c.Foreign, c.Requests - c.Errors - c.ClientErrors}, {c.ClosedRoute, c.Requests}, {c.Reopened, maxTrafficCount},
	} {
		if n.part < 0 || n.part > n.whole {
			return false
		}
	}
	return !slices.ContainsFunc(c.Latency, func(n int64) bool { return n < 0 || n > c.Requests })
}

// ErrorRate returns the share of requests that failed, or 0 if there were none.
func (c TrafficCounts) ErrorRate() float64 { return float64(c.Errors) / float64(max(1, c.Requests)) }

// Timed returns the number of requests in Latency.
func (c TrafficCounts) Timed() (sum int64) {
	for _, n := range c.Latency {
		sum += n
	}
	return sum
}

// Quantile estimates the latency within which a share q of the timed requests were answered, or returns 0 if there were none.
func (c TrafficCounts) Quantile(q float64) time.Duration {
	rest := min(q, 1) * float64(c.Timed())
	for i, n := range c.Latency {
		if n > 0 && rest <= float64(n) {
			return LatencyBound(float64(i-1) + rest/float64(n))
		}
		rest -= float64(n)
	}
	return 0
}

// SlowerThan estimates how many of the timed requests took longer than d.
func (c TrafficCounts) SlowerThan(d time.Duration) (sum float64) {
	position := bucketPosition(d)
	for i, n := range c.Latency {
		sum += float64(n) * min(1, max(0, float64(i)-position))
	}
	return sum
}

// ReleaseTraffic is the traffic of the machines that run one release.
type ReleaseTraffic struct {
	Deployment string `json:"deployment"`
	Machines   int    `json:"machines"`             // that count requests
	Crashed    int    `json:"crashed,omitempty"`    // those on which a process of this release has exited unexpectedly
	Unaffected int    `json:"unaffected,omitempty"` // those whose recent requests hardly ever failed
	Waiting    int64  `json:"waiting,omitempty"`    // open requests that have had no response for SlowResponse
	// Total grows while the release stays in the reports of one TrafficReport.Stream. Only its differences have a meaning.
	Total  TrafficCounts `json:"total"`
	Recent TrafficCounts `json:"recent"` // in the last minute
	// Before is the last traffic of these machines before they switched, or before the rollout if they have yet to.
	// Previous is the deployment that answered it.
	Before   TrafficCounts `json:"before"`
	Previous string        `json:"previous,omitempty"`
	// RateBefore is how many requests a second they then served successfully; 0 if they had no steady traffic.
	RateBefore float64 `json:"rate_before,omitempty"`
	// BrokenBefore is the earlier traffic of machines that Total and Before omit, because they had far more errors than their peers.
	BrokenBefore TrafficCounts `json:"broken_before,omitzero"`
}

// AllBefore returns the earlier traffic of all the machines that Recent covers.
func (t ReleaseTraffic) AllBefore() TrafficCounts { return t.Before.Add(t.BrokenBefore) }

// TrafficReport is the traffic of an app on a machine, in a cell or in a region. It is never modified once it is shared.
// Nil means that there is no data.
type TrafficReport struct {
	Stream   uint64           `json:"stream"`   // changes when the reporter loses its totals
	Releases []ReleaseTraffic `json:"releases"` // that machines run now
}

// Of returns the traffic of a release, which is empty if no machine reports it. r may be nil.
func (r *TrafficReport) Of(deployment string) ReleaseTraffic {
	for _, t := range r.All() {
		if t.Deployment == deployment {
			return t
		}
	}
	return ReleaseTraffic{}
}

// All returns the releases of r, which may be nil.
func (r *TrafficReport) All() []ReleaseTraffic {
	if r == nil {
		return nil
	}
	return r.Releases
}

// Checked returns r, or nil if it exceeds a bound or has impossible counts.
func (r *TrafficReport) Checked(maxMachines int) *TrafficReport {
	const maxIDBytes = 128
	if len(r.All()) > MaxTrafficReleases || slices.ContainsFunc(r.All(), func(t ReleaseTraffic) bool {
		return max(len(t.Deployment), len(t.Previous)) > maxIDBytes || t.Crashed < 0 || t.Crashed > t.Machines || t.Machines > maxMachines ||
			t.Unaffected < 0 || t.Unaffected > t.Machines || t.RateBefore < 0 || t.RateBefore > maxTrafficCount ||
			t.Waiting < 0 || t.Waiting > maxTrafficCount || !t.Total.valid() || !t.Recent.valid() || !t.Before.valid() || !t.BrokenBefore.valid()
	}) {
		return nil
	}
	return r
}
