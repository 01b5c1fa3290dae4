package agent

import (
	"errors"

	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// publish hands the reporter where this machine stands with the goal.
func (p *app) publish() {
	g := p.rec.Goal
	if g == nil || p.broken != nil || p.cleared || p.reassigning > 0 {
		return
	}
	p.notePortUse()
	if p.op != nil && p.op.goal == nil {
		return // at a start: what ran before is mostly found running, and what was told of it holds
	}
	switch {
	case p.leaving:
		p.publishLeaving()
		return
	case !p.chosen:
		p.a.reports.drop(p.name)
		return
	}
	state, reason, ok := p.state()
	if !ok {
		return
	}
	ailing := state != starling.MachineHealthy && reason != "" && p.reached()
	if why := p.ails(); why != "" && !p.reached() {
		reason, ailing = driver.Join(reason, "the release still running: "+why), true
	}
	m := starling.MachineReport{
		Node: p.a.conf.Node.Name, App: p.name, Generation: g.Generation, State: state, Reason: starling.Clip(p.ops.vault.Mask(reason), starling.MaxReasonBytes),
		Bytes: p.bytes, Kept: p.rec.kept(), Distrusted: p.a.swarm.accused.list(),
		Ailing: ailing, Serves: p.serving(), User: p.a.runsApps, RankLimits: true,
	}
	m.ProxyErrors, m.ProxyErrorText = p.ops.native.ProxyErrors()
	m.Traffic = p.ops.native.Requests().Report()
	setRunning(&m, p.rec.Running)
	rel := p.releases[g.Artifact]
	if d := p.download; d != nil && d.artifact == g.Artifact {
		rel, m.Bytes = d.rel, d.bytes
	}
	if rel != nil {
		m.ChunksDone, m.ChunksTotal, m.Bytes.Artifact = rel.tree.Held(), len(rel.manifest.Chunks), rel.manifest.Bytes()
	}
	if p.stats != nil {
		m.FetchMS, m.Bound = p.stats.summary()
	}
	p.trace.note(&m)
	p.flagFault(&m)
	p.a.reports.put(m)
}

// reached reports whether the goal was reached here once: what is wrong since then is no failure of
// the activation.
func (p *app) reached() bool {
	g, running := p.rec.Goal, p.rec.Running
	return !p.failed() && (g.Artifact.IsZero() && running == nil || running != nil && running.Generation == g.Generation)
}

// ails tells what is wrong with what runs; empty if nothing is, or nothing is known yet.
func (p *app) ails() string {
	if !p.resumed && p.unresumed != nil {
		return "cannot start it; retrying: " + p.unresumed.Error()
	}
	conditions := p.now.conditions()
	if p.op != nil {
		conditions = p.reach.conditions
	}
	if conditions != nil {
		if now, why := conditions.Status(); now != driver.Up {
			return why
		}
	}
	return ""
}

// state tells where the machine stands with the goal; false while there is nothing to tell.
func (p *app) state() (state starling.MachineState, reason string, ok bool) {
	g := p.rec.Goal
	switch {
	case p.failed():
		return starling.MachineFailed, p.rec.Failed.Reason, true
	case p.reached():
		if !p.resumed && p.unresumed != nil {
			return starling.MachineActivating, "cannot start the release; retrying: " + p.unresumed.Error(), true
		}
		if p.saved < p.version || !p.resumed {
			return starling.MachineActivating, errorText(p.problem), true
		}
		if p.now.svc != nil {
			switch now, why := p.now.conditions().Status(); now {
			case driver.Down:
				return starling.MachineActivating, why, true
			case driver.Ended:
				return starling.MachineFailed, why, true
			case driver.Up:
				return starling.MachineHealthy, why, true
			}
		}
		return starling.MachineHealthy, "", true
	case p.op != nil && p.op.goal != nil && p.op.goal.Generation == g.Generation:
		return starling.MachineActivating, errorText(p.problem), true
	case g.Artifact.IsZero(), p.staged():
		return starling.MachineStaged, errorText(p.problem), true
	case !g.Stage.AtLeast(starling.StageFetch):
		return "", "", false
	}
	if d := p.download; d != nil && d.problem != nil {
		return starling.MachineFetching, errorText(d.problem), true
	}
	return starling.MachineFetching, errorText(p.problem), true
}

// retriedErrors returns the errors of the steps that are being retried, or nil.
func (p *app) retriedErrors() error {
	if d := p.download; d != nil && !d.ended {
		return errors.Join(p.problem, d.problem)
	}
	return errors.Join(p.problem, p.noSpace, p.staging.noSpace)
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
