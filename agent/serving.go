package agent

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/agent/sockets"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// ingressDelay is how long Traefik may take to remove a machine. It polls every 5 s and throttles changes by 2 s; reports and
// cached lists add to that.
const ingressDelay = 12 * time.Second

// defaultDeregisterDelay applies without deploy.deregister_delay, if no other release follows. Clients of the endpoint
// list learn of the removal in that time.
func defaultDeregisterDelay(spec *starling.DeploySpec) time.Duration {
	if spec.HasHosts() {
		return ingressDelay
	}
	return 2 * time.Second
}

// reachable holds an app's endpoints on this machine.
type reachable struct {
	of         activeRelease
	conditions driver.Conditions // nil: it has no process
	parts      []listening
	now        *starling.Serving // as last reported; nil: no endpoints
}

// listening holds the ports assigned to one part of a release.
type listening struct {
	part    string
	process string
	ports   map[string]int // by name
	copy    int
	own     map[string]int // see driver.Part.CopyPorts
}

// serving returns the app's endpoints. During an operation it returns the previous ones, until a servingChanged event replaces them.
func (p *app) serving() *starling.Serving {
	if p.a.hostStopping.Load() {
		return nil
	}
	r := &p.reach
	if p.op == nil {
		if r.of != p.now {
			*r = reachable{of: p.now}
		}
		r.conditions = p.now.conditions()
	}
	if r.of.goal == nil || !p.state.Restored() && r.conditions == nil {
		return nil
	}
	if r.now == nil {
		r.parts = p.ops.listens(r.of.goal)
	}
	now := &starling.Serving{Deployment: r.of.goal.Deployment}
	for _, l := range r.parts {
		does := driver.Up
		if r.conditions != nil {
			does = r.conditions.PartCondition(l.part)
		}
		doubt := p.doubtOf(&l, does)
		switch {
		case does == driver.Ended:
		case l.process == "":
			now.Ports, now.Ailing, now.Doubt = l.ports, does == driver.Down, doubt
		default:
			if i := len(now.Processes) - 1; i >= 0 && now.Processes[i].Name == l.process && maps.Equal(now.Processes[i].Ports, l.ports) {
				if same := &now.Processes[i]; same.Ailing { // copies behind one proxy are as good as the best
					same.Ailing, same.Doubt = does == driver.Down, doubt
				}
			} else {
				now.Processes = append(now.Processes, starling.ServingProcess{Name: l.process, Ports: l.ports, Ailing: does == driver.Down, Doubt: doubt})
			}
			if last := &now.Processes[len(now.Processes)-1]; len(l.own) > 0 {
				last.Copies = append(last.Copies, starling.EndpointCopy{Copy: l.copy, Ports: l.own, Ailing: does == driver.Down})
			}
		}
	}
	if r.now = nil; len(now.Ports) > 0 || len(now.Processes) > 0 {
		r.now = now
	}
	return r.now
}

// doubtOf returns a reason, other than its condition, to send visitors elsewhere than to a part: it is slow, or its release was rejected.
func (p *app) doubtOf(l *listening, does driver.Condition) starling.EndpointDoubt {
	switch {
	case does == driver.Down && p.reach.conditions.Cause() == starling.CauseCheckTimeout:
		return starling.DoubtSlow
	case does == driver.Down:
	case p.state.RunsRejected():
		return starling.DoubtRejected
	case p.ops.native.Hangs(l.ports[""]):
		return starling.DoubtSlow
	}
	return ""
}

// conditions is nil for a release without a process.
func (s *activeRelease) conditions() driver.Conditions {
	if s.svc == nil {
		return nil
	}
	return s.svc.Conditions()
}

// listens returns the assigned ports of those parts of a release that serve clients.
func (o *appOps) listens(goal *starling.Goal) []listening {
	d := &goal.Deploy
	if !d.Supervised() && d.SystemdUnit == "" && d.Port == 0 && len(d.Ports) == 0 {
		return nil
	}
	parts, _ := o.partsWith(goal, o.env, o.ports.of(goal.App, d)) // the activation has already reported unset variables
	var out []listening
	for _, p := range parts {
		if !p.Serves {
			continue
		}
		names := slices.Collect(maps.Keys(p.Goal.Deploy.Ports))
		if p.Goal.Deploy.Port != 0 || len(names) == 0 || hasListener(p.Env[portVariable("")]) {
			names = append(names, "") // a part that only declares named ports may not use $PORT
		}
		l := listening{part: p.Name, process: p.Process, copy: p.Copy, ports: map[string]int{}, own: map[string]int{}}
		for _, name := range names {
			if port, err := strconv.Atoi(p.Env[portVariable(name)]); err == nil && port > 0 && port <= 65535 {
				l.ports[name] = port
			}
			if port := p.CopyPorts[name]; port != 0 {
				l.own[name] = port
			}
		}
		if len(l.ports) > 0 {
			out = append(out, l)
		}
	}
	return out
}

// hasListener reports whether a local port has a listener.
func hasListener(port string) bool {
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil || n == 0 {
		return false
	}
	found, err := sockets.Listeners(uint16(n))
	return err == nil && len(found) > 0
}

// servingChanged says which release has the clients, during an operation. Without a goal, none has.
type servingChanged struct {
	light
	p          *app
	goal       *starling.Goal
	conditions driver.Conditions
}

func (e servingChanged) apply() {
	if e.p.op != nil {
		e.p.reach = reachable{of: activeRelease{goal: e.goal}, conditions: e.conditions}
		e.p.publish()
	}
}

func (e servingChanged) owner() *app { return e.p }
