package agent

import (
	"cmp"
	"os"
	"slices"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// A release that has run as root may depend on that, and nothing could replace it if it failed after a crash or a reboot.
// So the releases that an app has when its machine begins to give apps their own users keep the agent's user, with any
// settings. A release with other files gets the app's own, in a deployment that checks its health and can be undone.

// inheritUser decides which of an app's releases keep the agent's user, and reports whether it has changed the record.
func (p *app) inheritUser(rec *appstate.Record) (changed bool) {
	in, own := rec.Inherited, p.ops.users != nil
	if changed = in.OwnUsers != own; changed {
		in.OwnUsers, in.AgentUser = own, nil
		if earlier := rec.Earlier(); own && earlier != nil && len(earlier.Artifacts) > 0 && p.ranAsAgent(rec) {
			in.AgentUser = earlier
		}
	}
	if p.ops.agentUser = in.AgentUser; in.AgentUser.Include(rec.Running) && appstate.GetsOwnUser(&rec.Running.Deploy) {
		p.log.Warn("the app runs as root until a deployment changes its files")
	}
	return changed
}

// ranAsAgent reports whether an earlier agent ran the app as this agent's user. Those of 0.7.0 did not record it.
func (p *app) ranAsAgent(rec *appstate.Record) bool {
	if st, err := os.Stat(string(p.dir)); err != nil || int(ownerOf(st)) != os.Geteuid() {
		return false // that agent was not root
	}
	id, allocated := p.ops.users.find(p.name)
	if !allocated { // an agent that gave apps their own users allocated none for an app that chose one, or had no process
		last := cmp.Or(rec.Running, rec.Goal)
		return !p.a.conf.AppUsersExplicit || last != nil && appstate.GetsOwnUser(&last.Deploy)
	}
	users := p.ops.processUsers()
	return slices.Contains(users, os.Geteuid()) && !slices.Contains(users, id)
}

// defaultUser returns the user that the app runs as if its spec names none, for starling.MachineReport.User.
func (p *app) defaultUser() string {
	if p.ops.agentUser.Include(p.state.Record().Running) {
		return proc.UserName(os.Geteuid())
	}
	return p.a.runsApps
}

// overlapsEarlier reports whether a process of root still runs beside a release that has the app's own user.
func (o *appOps) overlapsEarlier(running *starling.Goal) bool {
	return o.agentUser != nil && appstate.GetsOwnUser(&running.Deploy) && !o.agentUser.Include(running) && slices.Contains(o.processUsers(), os.Geteuid())
}

// runsOnlyAsAgent is false if a process of the app has another user, such as a worker that has dropped its privileges.
func (o *appOps) runsOnlyAsAgent() bool {
	return !slices.ContainsFunc(o.processUsers(), func(uid int) bool { return uid != os.Geteuid() })
}

// processUsers returns the UID of each of the app's processes.
func (o *appOps) processUsers() (uids []int) {
	pids, err := (&proc.Tree{App: string(o.dir)}).Look()
	if err != nil {
		o.log.Warn("cannot find the app's processes", "error", err)
	}
	for _, pid := range pids {
		if uid, ok := proc.UserOf(pid); ok {
			uids = append(uids, uid)
		}
	}
	return uids
}
