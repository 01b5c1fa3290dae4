package agent

import (
	"context"
	"errors"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/internal/rollout/blame"
)

// operation is a Restore, Activate or Stop in progress. It runs in a goroutine of its own.
type operation struct {
	cancel         context.CancelCauseFunc
	signalRollback context.CancelFunc // shortens the waits of an activation
}

func (op *operation) interrupt(e appstate.Cancel) {
	if e.PreviousWanted {
		op.cancel(errPreviousWanted)
	} else {
		op.cancel(errors.New(e.Cause))
	}
	if e.Hurry {
		op.signalRollback()
	}
}

// operate has a worker perform a Restore, Activate or Stop.
func (p *app) operate(effect appstate.Effect) {
	life, was := p.a.run.ctx, p.now
	ctx, cancel := context.WithCancelCause(life)
	rollbackDue, signal := context.WithCancel(context.Background())
	p.op, p.now = &operation{cancel, signal}, activeRelease{}
	do := func() outcome {
		was.registration.stop()
		switch e := effect.(type) {
		case appstate.Restore:
			return p.ops.restore(ctx, e.Running, e.Since)
		case appstate.Activate: // between checks that tell the machine's faults from the release's
			before := blame.Checks{Disk: p.a.testDisk(ctx).Fault, PreviousFails: e.PreviousFails || p.ops.unsupervisedFails(ctx, was)}
			out := p.ops.activate(life, ctx, rollbackDue, e, was)
			out.before, out.after.Disk = before, p.a.testDisk(ctx).Fault
			return out
		}
		return p.ops.withdraw(life, was, effect.(appstate.Stop))
	}
	_, restoring := effect.(appstate.Restore)
	p.a.run.work(func() {
		defer cancel(nil)
		p.a.run.post(operationDone{p: p, restoring: restoring, out: p.runOperation(restoring, was, do)})
	})
}

// operationDone returns the app's activeRelease to the loop, with the operation's result.
type operationDone struct {
	p         *app
	restoring bool
	out       outcome
}

func (e operationDone) discard() {
	if e.out.now.svc != nil {
		e.out.now.svc.Leave()
	}
}

func (e operationDone) apply() {
	p := e.p
	p.op, p.now, p.bytes = nil, e.out.now, p.bytes.Add(e.out.moved)
	p.a.of(p, func() { p.now.registration = p.startRegistration() })
	p.a.of(p, func() { p.serving() }) // the next operation may start before this is reported, and reports what was served when it began
	p.step(e.answer())
}

func (e operationDone) answer() appstate.Event {
	out := e.out
	if e.restoring {
		return appstate.Restored{Problem: problemOf(out.err), NotRunning: errors.Is(out.err, driver.ErrNotRunning), Abandoned: out.now.goal == nil}
	}
	return appstate.Switched{
		Running: out.now.goal, Problem: problemOf(out.err), Interrupted: out.interrupted || errors.Is(out.err, errGone),
		Leftovers: problemOf(out.leftovers), Started: out.started, StoppedFirst: out.stoppedFirst, Before: out.before, After: out.after,
	}
}
