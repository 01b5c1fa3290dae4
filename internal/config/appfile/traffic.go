package appfile

import "github.com/starlingdeploy/starling/pkg/starling"

type trafficBlock struct {
	Compare    *bool  `hcl:"compare,optional"`
	LowTraffic string `hcl:"low_traffic,optional"`
	Patience   string `hcl:"patience,optional"`
	WarmUp     string `hcl:"warm_up,optional"`
	Watch      string `hcl:"watch,optional"`
}

func (b *trafficBlock) analysis(d *durations) *starling.TrafficAnalysis {
	if b == nil {
		return nil
	}
	const block = "deploy.strategy.traffic."
	out := &starling.TrafficAnalysis{LowTraffic: b.LowTraffic, Patience: d.read(block+"patience", b.Patience), Watch: d.read(block+"watch", b.Watch)}
	if b.WarmUp != "" {
		out.WarmUp = new(d.read(block+"warm_up", b.WarmUp))
	}
	return out
}
