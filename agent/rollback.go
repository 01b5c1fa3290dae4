package agent

import (
	"context"
	"time"

	"github.com/starlingdeploy/starling/internal/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// rollbackGrace is how long an operation may go on draining or waiting once a rollback or revert is due.
const rollbackGrace = time.Second

// interrupt ends the operation for an older goal, unless it is a revert or a baseline that must finish.
func (p *app) interrupt() {
	if p.revertApplies(p.op.goal) || p.baselineMustFinish() {
		return
	}
	p.op.cancel(errSuperseded)
	g := p.rec.Goal
	if p.op.signalRollback != nil && g.Priority == starling.MaxPriority && p.due() && p.rec.holds(p.wanted()) {
		p.op.signalRollback()
	}
}

// revertApplies reports whether old is a revert that holds although a newer goal has replaced it.
// Without it the machine would run the failed release until the next one is healthy, or for longer if that fails too.
// A rollback or stop does not wait for it.
func (p *app) revertApplies(old *starling.Goal) bool {
	g := p.rec.Goal
	runsFailed := p.rec.Running != nil && !p.rec.adoptable(old)
	return old.IsRevert() && old.Artifact == g.Previous && !p.rec.Drained && (!p.due() || runsFailed && g.Priority < starling.MaxPriority)
}

func (p *app) revertPending() bool { return p.revert != nil && p.revertApplies(p.revert.goal) }

// replacedRevert is a revert that a newer goal replaced, possibly before it was applied.
type replacedRevert struct {
	goal *starling.Goal
	want starling.Digest // zero: the machine is to run nothing
}

// rememberRevert keeps the goal if it is a revert. It is called before a new generation replaces it.
func (p *app) rememberRevert() {
	g := p.rec.Goal
	if g == nil || !g.IsRevert() {
		return
	}
	p.revert = nil
	verified := g.Deploy.Provenance == nil || p.wanted().IsZero() || p.attested == g.Generation
	if verified && !p.failed() && !p.rec.Drained && !g.Holds(p.a.conf.Node.Region) {
		p.revert = &replacedRevert{goal: g, want: p.wanted()}
	}
}

// applyReplacedRevert starts the remembered revert, unless the machine is already at or past it.
func (p *app) applyReplacedRevert() {
	r, running := p.revert, p.rec.Running
	p.revert = nil
	switch {
	case running != nil && running.Generation.Compare(r.goal.Generation) >= 0:
	case r.want.IsZero():
		p.startWithdrawal(r.goal)
	case p.rec.holds(r.want) && !p.rec.adoptable(r.goal):
		p.startActivation(r.goal)
	}
}

// untilRollback returns a context for the waits that an ordinary new goal does not shorten. It ends
// with life, or rollbackGrace after rollbackDue.
func untilRollback(life, rollbackDue context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(life)
	stop := context.AfterFunc(rollbackDue, func() {
		if retry.Sleep(ctx, rollbackGrace) == nil {
			cancel()
		}
	})
	return ctx, func() { stop(); cancel() }
}
