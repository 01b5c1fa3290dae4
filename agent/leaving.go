package agent

import "github.com/starlingdeploy/starling/pkg/starling"

// noteLeaving records whether the goal removes the app from this machine. The servers wait for the removal, so it is
// reported until the next generation. was is set if the previous goal targeted this machine.
func (p *app) noteLeaving(isNew, was bool) {
	switch {
	case p.chosen:
		p.leaving = false
	case isNew:
		p.leaving = was || p.rec.Running != nil
	}
}

// publishLeaving reports the progress of stopping the app.
func (p *app) publishLeaving() {
	g := p.rec.Goal
	state, reason := starling.MachineStaged, errorText(p.problem)
	switch {
	case p.failed():
		state, reason = starling.MachineFailed, p.rec.Failed.Reason
	case p.op != nil && p.op.goal != nil && p.op.goal.Generation == g.Generation:
		state = starling.MachineActivating
	case p.op == nil && p.now.goal == nil && p.rec.Running == nil && p.resumed && p.saved == p.version:
		state, reason = starling.MachineHealthy, ""
	}
	m := starling.MachineReport{
		Node: p.a.conf.Node.Name, App: p.name, Generation: g.Generation, State: state, Leaving: true,
		Reason: starling.Clip(reason, starling.MaxReasonBytes), Kept: p.rec.kept(),
		Serves: p.serving(), RankLimits: true,
	}
	setRunning(&m, p.rec.Running)
	p.flagFault(&m)
	p.a.reports.put(m)
}
