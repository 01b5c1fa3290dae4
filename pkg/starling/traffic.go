package starling

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// TrafficMetric is the MetricVerdict.Metric of traffic analysis.
const TrafficMetric = "traffic"

// Values of TrafficAnalysis.LowTraffic.
const (
	LowTrafficContinue = "continue"
	LowTrafficWait     = "wait"
)

const (
	defaultPatience = time.Minute
	defaultWarmUp   = 30 * time.Second
)

// TrafficAnalysis compares the requests that the new release answers in each wave with those of the previous release.
type TrafficAnalysis struct {
	// LowTraffic says what a wave without a result does after Patience: continue, or wait until the deadline.
	LowTraffic string   `json:"low_traffic,omitempty"`
	Patience   Duration `json:"patience,omitempty"`
	// WarmUp is how long after a switch slow answers do not fail the release.
	WarmUp *Duration `json:"warm_up,omitempty"`
	// Watch is how long after the deployment has succeeded a failing release is rolled back.
	Watch Duration `json:"watch,omitempty"`
	// BriefWaits is set by WithDefaults if there is a Watch, and neither LowTraffic nor Patience was chosen.
	// The default strategy does not set it where no wave waits for requests.
	BriefWaits bool `json:"brief_waits,omitempty" audit:"-"`
}

// WaitsBriefly reports whether a wave continues early if it gets too few requests for a verdict. The watch then covers that risk.
func (t *TrafficAnalysis) WaitsBriefly() bool {
	return t.BriefWaits && t.Watch > 0 && t.hasDefaultWait()
}

func (t *TrafficAnalysis) hasDefaultWait() bool {
	t = t.WithDefaults()
	return t.LowTraffic == LowTrafficContinue && t.Patience.D() == defaultPatience
}

// WithDefaults returns a copy with all unset fields filled in. The copy of nil is nil.
func (t *TrafficAnalysis) WithDefaults() *TrafficAnalysis {
	if t == nil {
		return nil
	}
	out := *t
	out.BriefWaits = t.BriefWaits || t.Watch > 0 && t.LowTraffic == "" && t.Patience == 0
	out.LowTraffic, out.WarmUp = cmp.Or(t.LowTraffic, LowTrafficContinue), cmp.Or(t.WarmUp, new(Duration(defaultWarmUp)))
	setDur(&out.Patience, defaultPatience)
	return &out
}

// HasHTTPProxy reports whether the proxy sees the HTTP requests of at least one port.
func (d *DeploySpec) HasHTTPProxy() bool {
	return slices.ContainsFunc(d.Parts(), func(p Part) bool {
		found := p.Deploy.ProxyProtocolOf("").Protocol == ProxyHTTP
		for name := range p.Deploy.Ports {
			found = found || p.Deploy.ProxyProtocolOf(name).Protocol == ProxyHTTP
		}
		return found && p.Deploy.Switch == SwitchProxy
	})
}

// ComparesRequests reports whether waves wait for traffic analysis. Without the HTTP proxy, a traffic block only sets a watch.
func (d *DeploySpec) ComparesRequests() bool { return d.Strategy.Traffic != nil && !d.onlyWatches() }

func (d *DeploySpec) onlyWatches() bool {
	return d.Strategy.Traffic.Watch > 0 && d.Supervised() && !d.seesRequests()
}

func (d *DeploySpec) seesRequests() bool {
	return d.HasHTTPProxy() && !d.Strategy.Disables(ProtectionCompare)
}

// RequestsFirstPage reports whether machines request / from a new process of this part before it counts as healthy. Without
// the proxy, nothing says that the program speaks HTTP, so only a traffic block that the user has written asks for it.
func (d *DeploySpec) RequestsFirstPage() bool {
	switch t := d.Strategy.Traffic; {
	case t == nil || d.Health == nil || d.Health.TCP == "":
		return false
	case d.Switch == SwitchProxy:
		return d.ProxyProtocolOf("").Protocol != ProxyTCP
	default:
		return t.WithDefaults().BriefWaits
	}
}

func (d *DeploySpec) checkTraffic() error {
	const block = "deploy.strategy.traffic"
	t := d.Strategy.Traffic.WithDefaults()
	switch _, clash := d.Strategy.Metrics[TrafficMetric]; {
	case t == nil:
		return nil
	case d.onlyWatches() && !t.hasDefaultWait():
		return Invalidf(block, "low_traffic and patience have no effect without the HTTP proxy, or with compare = false: remove them")
	case d.Strategy.Disables(ProtectionCompare) && t.Watch == 0:
		return Invalidf(block, "neither compares nor watches, so its other settings have no effect: remove them")
	case !d.HasHTTPProxy() && !d.onlyWatches():
		return Invalidf(block, `needs the HTTP proxy, which counts the requests: set switch = "proxy", and add an HTTP health check or proxy { protocol = "http" }`)
	case clash:
		return Invalidf("deploy.strategy.metric."+TrafficMetric, "has the name that the traffic block's verdicts use: rename the metric")
	case t.LowTraffic != LowTrafficContinue && t.LowTraffic != LowTrafficWait:
		return Invalidf(block+".low_traffic", "%.40q: use continue or wait", t.LowTraffic)
	case t.Watch > 0 && !d.Strategy.AutoRevert:
		return Invalidf(block+".watch", "reverts the release, which auto_revert = false forbids: remove one of them")
	}
	return cmp.Or(checkPeriod(block+".patience", &t.Patience, time.Second), checkPeriod(block+".warm_up", t.WarmUp, 0), checkPeriod(block+".watch", &t.Watch, 0))
}

// Suspicion returns the last traffic verdict that points to harm without showing it, unless a later wave has passed or failed.
func (d *Deployment) Suspicion() (MetricVerdict, bool) {
	for _, v := range slices.Backward(d.Verdicts) {
		if v.Cause == CauseSuspect || v.Metric == TrafficMetric && (v.State == VerdictPassed || v.State == VerdictFailed) {
			return v, v.Cause == CauseSuspect
		}
	}
	return MetricVerdict{}, false
}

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
