package agent

import (
	"errors"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// errDrained interrupts an activation.
var errDrained = errors.New("this machine is being drained")

// stood is an app's state from before the machine was drained.
type stood struct {
	Running *starling.Goal `json:"running,omitempty"`
	Failed  *failure       `json:"failed,omitempty"`
}

// drain stops the app because the machine is being drained, or lets it run again.
func (p *app) drain(drained bool) {
	if p.rec.Drained == drained {
		return
	}
	p.log.Info("draining", "drained", drained)
	p.rec.Drained = drained
	p.endInheritedDrain()
	if drained {
		p.rec.Stood, p.rec.Failed = &stood{p.rec.Running, p.rec.Failed}, nil // an earlier failure must not prevent the stop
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

// comesBack reports whether to restart the release that ran before the drain. Otherwise the machine would run nothing
// until the current rollout's wave reaches it, or indefinitely if that release has failed here.
func (p *app) comesBack() bool {
	if p.rec.Drained || p.rec.Stood == nil || p.rec.Running != nil || !p.chosen || p.due() {
		return false
	}
	before := p.rec.Stood.Running
	return before != nil && before.Artifact == p.rec.Goal.Previous && p.rec.holds(before.Artifact)
}
