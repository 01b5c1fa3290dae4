package agent

import (
	"os"
	"path/filepath"
	"slices"

	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// ranAs returns the UID of the running release, or -1 if there is none.
func (o *appOps) ranAs(was activeRelease) int {
	if was.svc == nil {
		return -1
	}
	if c := o.containerOf(was.goal); c != nil {
		return c.HostUID()
	}
	return was.svc.UID()
}

// succession describes the users of two consecutive releases.
type succession struct {
	to     string
	before int  // UID of the previous release; -1 if none is running
	change bool // the users differ
	root   bool // one of the two users is the agent's

	hookAsAgent bool // the pre-hook runs as the agent's user, which has not yet given the data to the app's own
}

// prepareUser prepares the user and data directory of a goal's release, and checks its resource limits.
func (o *appOps) prepareUser(goal *starling.Goal, was activeRelease) (succession, error) {
	s := succession{to: o.dataOwnerOf(goal), before: o.ranAs(was)}
	who, err := proc.LookUpUser(s.to)
	if err != nil {
		return s, err
	}
	uid := os.Geteuid()
	if who != nil {
		uid = int(who.Uid)
	}
	s.change = s.before != uid
	s.root = uid == os.Geteuid() || was.goal != nil && isAgentUser(o.dataOwnerOf(was.goal))
	for _, p := range goal.Deploy.Parts() {
		if err := proc.CheckLimits(p.Deploy.LimitsOrNone(), string(o.dir), o.scopes); err != nil {
			return s, driver.OfPart(p.Name(), err)
		}
	}
	if err := o.dir.makeData(); err != nil {
		return s, err
	}
	if err := o.provideBinary(&goal.Deploy); err != nil {
		return s, err
	}
	if err := o.grantAccess(goal); err != nil {
		return s, err
	}
	if s.change && s.before != -1 && (len(goal.Deploy.Hooks.Pre) == 0 || !o.runsOnlyAsAgent()) {
		// The previous release keeps its data while it runs, unless it is root and a hook needs it.
		s.hookAsAgent = isAppUser(uid) && isAgentUser(o.dataOwnerOf(was.goal))
		return s, nil
	}
	return s, o.giveDataTo(s.to, s)
}

// transferData gives the data directory to the next release's user, if that differs. The previous release must no longer need it.
func (o *appOps) transferData(s succession) error {
	if !s.change {
		return nil
	}
	return o.giveDataTo(s.to, s)
}

// settleData gives the data to the release that remains after a switch between two users. The other one may have created
// files, or have received them.
func (o *appOps) settleData(s succession, remains *starling.Goal) {
	if !s.change || remains == nil || !remains.Deploy.Supervised() {
		return
	}
	if err := o.giveDataTo(o.dataOwnerOf(remains), s); err != nil {
		o.log.Error("the release may be unable to write its data", "error", err)
	}
}

// giveDataTo makes a user the owner of the data directory. Outside a switch, s is zero.
func (o *appOps) giveDataTo(name string, s succession) error {
	who, err := proc.LookUpUser(name)
	switch {
	case err != nil:
		return err
	case who == nil:
		return o.reclaimData()
	case o.dir.managesOwners(who.Uid):
		return nil // a container's root already has access
	case (s.root || o.agentUser != nil) && isAppUser(int(who.Uid)) && !o.dir.dataBelongsTo(who.Uid):
		return o.dir.takeOver(who.Uid)
	}
	return o.dir.give(who, s.change)
}

// reclaimData takes the data from the app's own user, for a release that runs as the agent's.
func (o *appOps) reclaimData() error {
	id := -1
	if st, err := os.Stat(o.dir.data()); err == nil {
		id = int(ownerOf(st))
	}
	if !isAppUser(id) && o.agentUser != nil { // an interrupted takeOver has not reached the directory itself
		id, _ = o.users.find(filepath.Base(string(o.dir)))
	}
	if !isAppUser(id) || os.Geteuid() != 0 {
		return nil
	}
	if o.users == nil && slices.Contains(o.processUsers(), id) {
		return nil // it was started before the machine stopped giving apps their own users, and still needs the data
	}
	return o.dir.giveBack(uint32(id))
}

// reclaimBeforeRestart gives the data back to the agent's user before a process restarts. That is needed if the machine no longer
// gives apps their own users, and has adopted a process that ran as one.
func (o *appOps) reclaimBeforeRestart(goal *starling.Goal) {
	if o.users != nil || o.dataOwnerOf(goal) != "" {
		return
	}
	if err := o.reclaimData(); err != nil {
		o.log.Error("the release may be unable to write its data", "error", err)
	}
}

// hasData reports whether an app has anything in its data folder.
func (d appDir) hasData() bool {
	entries, err := os.ReadDir(d.data())
	return err != nil || len(entries) > 0
}
