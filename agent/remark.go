package agent

import (
	"context"

	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/agent/health"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// operationRemark is what an operation is waiting for. It ends with the operation.
type operationRemark struct {
	op *operation
	starling.Remark
}

// postRemark replaces the remark of the operation in progress. An empty text removes it, if it has that cause.
func (p *app) postRemark(cause starling.Cause, text string) {
	text = starling.Clip(p.ops.vault.Mask(text), starling.MaxRemarkBytes)
	p.a.run.post(remarkChanged{p: p, remark: starling.Remark{Cause: cause, Text: text}})
}

type remarkChanged struct {
	light
	p      *app
	remark starling.Remark
}

func (e remarkChanged) owner() *app { return e.p }

func (e remarkChanged) apply() {
	if p := e.p; p.op != nil && (e.remark.Text != "" || e.remark.Cause == p.remark.Cause) {
		p.remark = operationRemark{p.op, e.remark}
		p.publish()
	}
}

// remarkFor returns the remark that belongs in a report with that state.
func (p *app) remarkFor(state starling.MachineState) starling.Remark {
	if state != starling.MachineActivating || p.remark.op != p.op || p.remark.Text == "" {
		return starling.Remark{}
	}
	return p.remark.Remark
}

// remarkOnChecks turns the failing health checks of spec into remarks, until ctx ends.
func remarkOnChecks(ctx context.Context, spec *driver.Spec, remark func(starling.Cause, string)) {
	pending := new(health.Pending)
	spec.Checked = pending.Note
	go pending.Report(ctx, func(text string) { remark(starling.CauseCheckPending, text) })
}
