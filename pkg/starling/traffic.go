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

// Suspicion returns the last traffic verdict with CauseSuspect, unless a later wave has passed or failed.
func (d *Deployment) Suspicion() (MetricVerdict, bool) {
	for _, v := range slices.Backward(d.Verdicts) {
		if v.Cause == CauseSuspect || v.Metric == TrafficMetric && (v.State == VerdictPassed || v.State == VerdictFailed) {
			return v, v.Cause == CauseSuspect
		}
	}
	return MetricVerdict{}, false
}
