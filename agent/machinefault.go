package agent

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/agent/diagnosis"
	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/internal/retry"
	"github.com/starlingdeploy/starling/internal/selftest"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// The pause before a goal is tried again that has failed because of the machine. It doubles with each attempt.
const (
	repairPauseMin = 5 * time.Second
	repairPauseMax = 10 * time.Minute
)

// attempts is what the machine has learned from trying the goal's generation.
type attempts struct {
	history  diagnosis.History
	repeated diagnosis.Finding // of the failure that is being retried
	retries  int
	retryAt  time.Time
}

// diskState is the last result of the disk's test.
type diskState struct {
	test *selftest.Disk

	mu    sync.Mutex
	fault starling.NodeFault
}

// testDisk tests the disk, and announces a changed result. The loop must not call it.
func (a *Agent) testDisk(ctx context.Context) selftest.Result {
	r := a.disk.test.Test(ctx)
	a.disk.mu.Lock()
	defer a.disk.mu.Unlock()
	if ctx.Err() != nil || r.Fault == a.disk.fault {
		return r
	}
	if a.disk.fault = r.Fault; r.Fault != "" {
		a.log.Error("this machine is broken", "fault", r.Fault, "error", r.Err)
	} else {
		a.log.Info("this machine works again")
	}
	if a.conf.FaultChanged != nil {
		a.conf.FaultChanged(r.Fault)
	}
	a.run.post(diskTested{a: a, fault: r.Fault})
	return r
}

type diskTested struct {
	light
	common
	a     *Agent
	fault starling.NodeFault
}

func (e diskTested) apply() {
	e.a.diskFault = e.fault
	e.a.each((*app).publish)
}

// withChecks surrounds an activation with the checks that tell the machine's faults from the release's.
func (p *app) withChecks(g *starling.Goal, activate func(context.Context, standing) outcome) func(context.Context, standing) outcome {
	previousFails := p.ails() != "" || p.previousNeverRan(g)
	return func(ctx context.Context, was standing) outcome {
		before := diagnosis.Checks{Disk: p.a.testDisk(ctx).Fault, PreviousFails: previousFails || p.ops.unsupervisedFails(ctx, g, was)}
		out := activate(ctx, was)
		out.before, out.after.Disk = before, p.a.testDisk(ctx).Fault
		return out
	}
}

// previousNeverRan reports whether the release before g, which has succeeded elsewhere, has failed here on a working disk.
func (p *app) previousNeverRan(g *starling.Goal) bool {
	if p.rec.Running == nil && p.attempts.repeated.Fault == starling.FaultPreviousRelease {
		return true
	}
	f := p.rec.Failed
	if f == nil || g.Previous.IsZero() || f.Artifact != g.Previous {
		return false
	}
	r := p.rec.Running
	recovered := r != nil && (r.Artifact == g.Previous || r.Generation.Compare(f.Generation) > 0)
	return !recovered && (f.Fault == "" || f.Fault == starling.FaultPreviousRelease)
}

// noteAttempt takes in an operation for the goal's generation.
func (p *app) noteAttempt(g *starling.Goal, out *outcome) {
	if g == nil || g.Generation != p.rec.Goal.Generation {
		return
	}
	p.attempts.repeated = diagnosis.Finding{}
	if out.started {
		p.attempts.history.Started(out.before)
	}
}

// failureOf diagnoses a failed operation.
func (p *app) failureOf(g *starling.Goal, out *outcome) *failure {
	f := &failure{Generation: g.Generation, Reason: starling.Clip(out.err.Error(), starling.MaxReasonBytes)}
	if !starling.LeavesBrokenMachines.AppliesTo(&g.Deploy) {
		return f
	}
	f.Artifact, f.History = g.Artifact, p.attempts.history
	f.Finding = f.History.Diagnose(diagnosis.Checks{
		Disk:          cmp.Or(out.after.Disk, out.before.Disk, selftest.FaultOf(out.err)),
		PreviousFails: out.before.PreviousFails || out.after.PreviousFails || p.ails() != "",
	})
	// Nothing would show a repair, and each further attempt could interrupt an older release that works.
	olderWorks := out.stoppedFirst && p.previousNeverRan(g) && p.now.svc != nil && !out.after.PreviousFails
	f.Retry = f.Fault != "" && (f.Fault != starling.FaultPreviousRelease || !olderWorks)
	p.attempts.retryAt = time.Now().Add(retry.Pause(p.attempts.retries, repairPauseMin, repairPauseMax))
	return f
}

// retryAfterRepair tries the goal again if the machine was at fault, and no longer appears to be.
func (p *app) retryAfterRepair(now time.Time) {
	if p.rec.Goal == nil || !p.failed() || !p.rec.Failed.Retry {
		return
	}
	if p.op != nil || now.Before(p.attempts.retryAt) || p.stillBroken() {
		return
	}
	f := p.rec.Failed
	p.log.Info("retrying a goal that failed because of this machine", "generation", f.Generation.String(), "fault", f.Fault)
	p.attempts.history, p.attempts.repeated = f.History, f.Finding
	p.attempts.retries++
	p.rec.Failed = nil
	p.changedRecord()
	p.reconcile()
}

func (p *app) stillBroken() bool {
	if p.a.diskFault != "" {
		return true
	}
	if p.rec.Failed.Fault != starling.FaultPreviousRelease || p.now.svc == nil {
		return false
	}
	condition, _ := p.now.conditions().Status()
	return condition == driver.Down
}

// finding returns the fault of the machine that keeps it from the goal.
func (p *app) finding() diagnosis.Finding {
	err := p.retriedErrors()
	switch {
	case p.failed():
		return p.rec.Failed.Finding
	case p.attempts.repeated.Fault != "":
		return p.attempts.repeated
	case p.stuckOnPrevious():
		return diagnosis.Finding{Fault: starling.FaultPreviousRelease}
	case err == nil && p.a.diskFault != starling.FaultStalled:
		return diagnosis.Finding{}
	}
	history := p.attempts.history
	if p.op != nil && p.op.goal != nil && p.op.goal.Generation == p.rec.Goal.Generation {
		history.Started(diagnosis.Checks{}) // the real checks are known only when it ends
	}
	return history.Diagnose(diagnosis.Checks{Disk: cmp.Or(selftest.FaultOf(err), p.a.diskFault)})
}

// flagFault adds the machine's fault to a report. An app that leaves the machine behind does not become unhealthy by it.
func (p *app) flagFault(m *starling.MachineReport) {
	if m.State != starling.MachineHealthy {
		f := p.finding()
		m.Fault, m.FaultAfterStart = f.Fault, f.AfterStart
	} else if p.mayHaveFilledDisk() {
		m.Fault, m.FaultAfterStart = starling.FaultDiskFull, true
		return
	}
	if m.Fault == "" || !starling.LeavesBrokenMachines.AppliesTo(&p.rec.Goal.Deploy) {
		flagFullDisk(m, p.retriedErrors())
	} else if m.State != starling.MachineFailed && p.ails() == "" {
		m.Ailing, m.Reason = false, m.Fault.Text() // without the file name, which changes with each retry
	}
}

// mayHaveFilledDisk reports whether the disk has become full since the goal's release started.
func (p *app) mayHaveFilledDisk() bool {
	return p.a.diskFault == starling.FaultDiskFull && p.attempts.history.DiskWorked && starling.LeavesBrokenMachines.AppliesTo(&p.rec.Goal.Deploy)
}

// stuckOnPrevious reports whether the goal waits for the release that ran before the agent started, which cannot be restored.
func (p *app) stuckOnPrevious() bool {
	blocks := !p.resumed && p.unresumed != nil && !errors.Is(p.unresumed, driver.ErrNotRunning)
	return blocks && !p.reached() && starling.LeavesBrokenMachines.AppliesTo(&p.rec.Goal.Deploy)
}
