package agent

import (
	"github.com/starlingdeploy/starling/agent/applog"
	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const accessLogName = "access.log"

// reassignRequests counts the running processes' requests for g from now on. Reports wait until the proxies know.
func (p *app) reassignRequests(g *starling.Goal) {
	if !g.Deploy.HasHTTPProxy() {
		return
	}
	p.reassigning++
	apply := p.ops.native.Reassign(g)
	p.a.run.work(func() {
		apply()
		p.a.run.post(requestsReassigned{p: p})
	})
}

type requestsReassigned struct {
	light
	p *app
}

func (e requestsReassigned) owner() *app { return e.p }

func (e requestsReassigned) apply() {
	e.p.reassigning--
	e.p.publish()
}

// noteCrash is called by the supervisor of a process that was started for g.
func (p *app) noteCrash(g *starling.Goal) {
	p.a.crashes.add(p.name, 1)
	if !p.a.hostStopping.Load() && !p.a.excusesRelease(g) { // at a shutdown, the init system may stop the app first
		p.ops.native.Crashed(g)
		p.a.run.post(effectDone{p: p, answer: appstate.Crashed{Goal: g}})
	}
}

func (o *appOps) writeAccessLog(lines []byte) {
	_, _ = o.access.Write([]byte(o.vault.Mask(string(lines)))) // it logs its errors
	if err := o.access.Close(); err != nil {
		o.log.Warn("cannot close the access log", "error", err)
	}
}

// logReader returns a reader of a process's output, or of the access log unless a process has its name.
func (g *appSnapshot) logReader(process string) *applog.Reader {
	if process == starling.AccessLogProcess && g.goal != nil {
		if _, taken := g.goal.Deploy.Processes[process]; !taken {
			return &applog.Reader{Path: g.app.dir.join(accessLogName)}
		}
	}
	return &applog.Reader{Path: g.app.dir.join(outputName), Only: process}
}
