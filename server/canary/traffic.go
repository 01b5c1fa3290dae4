package canary

import (
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/internal/rollout/traffic"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control"
)

// planTraffic adds the wait for traffic analysis to a plan, and warns if it may outlast the deadline.
func planTraffic(d *starling.Deployment, p *starling.Plan) {
	spec := &d.Spec.Deploy
	t := spec.Strategy.Traffic.WithDefaults()
	if !spec.ComparesRequests() {
		return
	}
	text := "traffic analysis in each wave; with too little traffic it continues after at most " + control.Brief(t.Patience.D())
	if t.LowTraffic == starling.LowTrafficWait {
		text = "traffic analysis in each wave; with too little traffic it waits until the deadline"
	}
	if t.WaitsBriefly() {
		text += ", or " + control.Brief(traffic.BriefWait) + " on average if no verdict can come"
	}
	if t.Watch > 0 {
		text += "; afterwards the release is watched for " + control.Brief(t.Watch.D())
	}
	p.WaitsFor = append(p.WaitsFor, starling.PlanWait{Kind: starling.WaitMetric, Text: text})

	// Patience runs during the bake, and the last step does not bake.
	steps, wait := time.Duration(max(len(d.Steps()), len(spec.Strategy.Waves))), max(t.Patience.D(), spec.Strategy.MetricsTake())
	total := (steps-1)*max(wait, spec.Strategy.Bake.D()) + wait + steps*spec.HealthWindow()
	if total >= spec.Deadline.D() && d.DeadlineWarning() == "" {
		p.Warnings = append(p.Warnings, fmt.Sprintf("with little traffic the waves take %s, but deploy.deadline is %s: raise the deadline or lower traffic.patience",
			control.Brief(total), control.Brief(spec.Deadline.D())))
	}
}
