package agent

import (
	"errors"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// errDrained interrupts an activation.
var errDrained = errors.New("this machine is being drained")

// stood is how an app stood on a machine that was drained then.
type stood struct {
	Running *starling.Goal `json:"running,omitempty"`
	Failed  *failure       `json:"failed,omitempty"`
}

// drain takes the app away from this machine, which is to run nothing, or lets it come back.
func (p *app) drain(drained bool) {
	if p.rec.Drained == drained {
		return
	}
	p.log.Info("draining", "drained", drained)
	p.rec.Drained = drained
	p.endInheritedDrain()
	if drained {
		p.rec.Stood, p.rec.Failed = &stood{p.rec.Running, p.rec.Failed}, nil // to stop is tried in any case
	} else if p.rec.Stood != nil {
		p.rec.Failed = p.rec.Stood.Failed
	}
	if p.rec.Goal != nil {
		was := p.chosen
		p.choose()
		p.noteLeaving(true, was)
	}
	p.changedRecord()
	p.reconcile()
}

// comesBack reports whether an app is to run as before the machine was drained: it would otherwise run nothing until
// the wave of the release that is on its way, or for good if that had failed here.
func (p *app) comesBack() bool {
	if p.rec.Drained || p.rec.Stood == nil || p.rec.Running != nil || !p.chosen || p.due() {
		return false
	}
	before := p.rec.Stood.Running
	return before != nil && before.Artifact == p.rec.Goal.Previous && p.rec.holds(before.Artifact)
}
