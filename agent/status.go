package agent

import (
	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/pkg/starling"
)

var healthOf = map[driver.Condition]appstate.Health{driver.Up: appstate.Up, driver.Down: appstate.Down, driver.Ended: appstate.Ended}

// observe gives the state the current measurements.
func (p *app) observe() {
	o := appstate.Observation{Disk: p.a.diskFault, HostStopping: p.a.hostStopping.Load()}
	conditions := p.now.conditions()
	if p.op != nil {
		conditions = p.reach.conditions
	}
	if conditions != nil {
		condition, problem := conditions.Problem()
		o.Health, o.Cause = healthOf[condition], conditions.Cause()
		o.Remark, o.Parts = problem.Encode()
	}
	if failure, pending := p.now.registration.unregistered(); pending && (conditions == nil || o.Health == appstate.Up) {
		o.Health, o.Remark, o.Parts, o.Cause = appstate.Down, failure, starling.ReasonParts{}, ""
	}
	if p.download != nil {
		o.Download = problemOf(p.download.problem)
	}
	for _, g := range p.ops.runs.Goals() {
		o.Runs = append(o.Runs, g.Artifact)
	}
	p.state.Observe(o)
}

// publish hands the reporter where this machine stands with the goal.
func (p *app) publish() {
	defer p.publishStaging()
	if p.state.Managed() {
		if p.reassigning > 0 {
			return
		}
		p.notePortUse()
		p.observe()
	}
	m, kind := p.state.Status()
	p.ops.native.Requests().SetStarting(p.state.Starting())
	m.Reason, m.Parts = starling.FailureOf(m.Reason, m.Parts).Masked(p.ops.vault.Mask).Clipped(starling.MaxReasonBytes).Encode()
	switch kind {
	case appstate.KeepReport:
		return
	case appstate.DropReport:
		p.a.reports.drop(p.name)
		return
	case appstate.LeavingReport:
		m.Serves = p.serving()
	case appstate.GoalReport:
		m.Remark = p.remarkFor(m.State)
		p.addMeasurements(&m)
		p.trace.note(&m)
	}
	p.a.reports.put(m)
}

func (p *app) addMeasurements(m *starling.MachineReport) {
	g := p.state.Record().Goal
	m.Bytes, m.Distrusted, m.Serves, m.User = p.bytes, p.a.swarm.accused.list(), p.serving(), p.defaultUser()
	m.ProxyErrors, m.ProxyErrorText = p.ops.native.ProxyErrors()
	if !p.state.Starting() || g.Deploy.Strategy.Traffic == nil { // otherwise its visitors would seem to have left the release
		m.Traffic = p.ops.native.Requests().Report()
	}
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
}
