package starling

import (
	"cmp"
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

const defaultPatience = time.Minute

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
	out.LowTraffic, out.WarmUp = cmp.Or(t.LowTraffic, LowTrafficContinue), cmp.Or(t.WarmUp, new(Duration(30*time.Second)))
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
	return WatchesWithoutProxy.AppliesTo(d) && d.Strategy.Traffic.Watch > 0 && d.Supervised() && !d.HasHTTPProxy()
}

// RequestsFirstPage reports whether machines request / from a new process of this part before it counts as healthy.
func (d *DeploySpec) RequestsFirstPage() bool {
	return ChecksFirstPage.AppliesTo(d) && needsFirstPage(d)
}

func needsFirstPage(d *DeploySpec) bool {
	forwardsTCP := hasProxy(d) && d.ProxyProtocolOf("").Protocol == ProxyTCP
	return d.Strategy.Traffic != nil && d.Health != nil && d.Health.TCP != "" && !forwardsTCP
}

func (d *DeploySpec) checkTraffic() error {
	const block = "deploy.strategy.traffic"
	t := d.Strategy.Traffic.WithDefaults()
	switch _, clash := d.Strategy.Metrics[TrafficMetric]; {
	case t == nil:
		return nil
	case d.onlyWatches() && !t.hasDefaultWait():
		return Invalidf(block, "low_traffic and patience have no effect without the HTTP proxy: remove them")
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
