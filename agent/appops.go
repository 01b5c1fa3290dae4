package agent

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/starlingdeploy/starling/agent/applog"
	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/agent/assets"
	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/agent/driver/container"
	"github.com/starlingdeploy/starling/agent/driver/native"
	"github.com/starlingdeploy/starling/agent/driver/systemd"
	"github.com/starlingdeploy/starling/agent/jobrun"
	"github.com/starlingdeploy/starling/agent/vault"
	"github.com/starlingdeploy/starling/internal/rollout/blame"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// activeRelease is what an app runs on this machine: a goal's release and, if it has a run command or a unit, its instance.
// It belongs to the loop, or to the one operation on the app that is in progress.
type activeRelease struct {
	goal *starling.Goal  // nil: nothing
	svc  driver.Instance // nil: placed on disk only

	registration *registration // nil: no register hook was due
}

// deploySpec returns the goal's spec, or nil if nothing is active.
func (s *activeRelease) deploySpec() *starling.DeploySpec {
	if s.goal == nil {
		return nil
	}
	return &s.goal.Deploy
}

// appOps performs the operations that change what an app runs. Only its methods move the link "current" and start or stop
// child processes. They run one at a time for each app, except oneOffCommand, which changes nothing.
type appOps struct {
	upgrade func(ctx context.Context, dir, attempt string) error // see Config.Upgrade
	// awaitTurn waits until this machine may stop the app for a switch. done ends its turn. Nil: no wait.
	awaitTurn func(ctx context.Context, goal *starling.Goal, was activeRelease) (done func(), err error)

	balancer balancerState

	dir        appDir
	root       string // see Config.Root
	node       func() *starling.Node
	env        map[string]string
	out        *applog.File
	access     *applog.File
	native     *native.Driver
	systemd    systemd.Driver
	images     *container.Store
	assets     *assets.Store
	binary     *binaryCopy
	vault      *vault.Vault
	runs       *jobrun.Store
	log        *slog.Logger
	notify     func()                                  // a service's status has changed
	crashed    func(*starling.Goal)                    // an accepted release has exited unexpectedly
	serves     func(*starling.Goal, driver.Conditions) // reports which release has the clients; nil arguments: the running one is about to stop
	remark     func(starling.Cause, string)            // see app.postRemark
	mender     *mender
	repairing  sync.Mutex // held while a release is verified before a restart
	keeper     []string   // see Config.Keeper
	scopes     bool       // see Config.Systemd
	ports      *portBook
	literal    map[string]bool                 // see appstate.Inherited.Literal
	stopsFirst bool                            // see appstate.Inherited.Defaults
	users      *userBook                       // nil: apps run as the agent's user
	agentUser  *appstate.EarlierReleases       // see appstate.Inherited.AgentUser
	gone       func(*release, starling.Digest) // reports that a release is missing from disk; *release is nil unless it was open

	// The loop sets these.
	olderFiles atomic.Pointer[[]starling.Digest] // see noteOlderFiles
	rollout    atomic.Pointer[rolloutStart]
}

// outcome is the result of an operation.
type outcome struct {
	now         activeRelease
	err         error          // why the goal failed here; nil: it is reached
	interrupted bool           // by a newer goal or the end of the agent: the goal is neither reached nor failed
	moved       starling.Bytes // transferred to repair the release

	leftovers error // why files of a stopped release remain

	started       bool // a hook or program of the release may have run
	stoppedFirst  bool // the previous release was stopped for it
	before, after blame.Checks
}

// driverOf selects the driver that runs a spec's releases.
func (o *appOps) driverOf(d *starling.DeploySpec) driver.Driver {
	switch {
	case d.Supervised():
		return o.native
	case d.SystemdUnit != "":
		return o.systemd
	}
	return driver.Files{}
}

// specOf describes a goal's release to its driver. The spec is usable even with an error, such as a variable that is not set.
func (o *appOps) specOf(goal *starling.Goal, secrets map[string]string) (*driver.Spec, error) {
	parts, err := o.partsOf(goal, secrets)
	spec := &driver.Spec{
		Goal: goal, Parts: parts, Dir: o.dir.tree(goal.Artifact), User: o.userOf(goal), Literal: o.literal,
		Output: o.out, Log: o.log, Secrets: o.vault.SecretLines, Changed: o.notify, Crashed: func() { o.crashed(goal) },
		Verify: func(ctx context.Context) error {
			o.repairing.Lock() // several parts may start again at once
			defer o.repairing.Unlock()
			o.reclaimBeforeRestart(goal)
			_, err := o.verify(ctx, goal, false)
			if err == nil {
				err = o.unpackImage(ctx, goal)
			}
			return errors.Join(err, o.vault.Restore())
		},
	}
	if c := o.containerOf(goal); c != nil {
		spec.Launcher = c
	}
	return spec, err
}

// boundOutput applies a goal's log size limits.
func (o *appOps) boundOutput(goal *starling.Goal) {
	if goal.Deploy.Supervised() {
		bounds := goal.Deploy.LogsOrDefault()
		o.out.Bound(int64(bounds.MaxMB)<<20, bounds.Files)
		if goal.Deploy.HasAccessLog() {
			o.access.Bound(int64(bounds.MaxMB)<<20, bounds.Files)
		}
	}
}

// stopAll ends all processes of the app and closes its ports.
func (o *appOps) stopAll(running *starling.Goal) error {
	how := &starling.DeploySpec{}
	if running != nil {
		how = &running.Deploy
	}
	o.native.ClosePorts()
	return o.native.Cleanup(how)
}

// withdraw stops the running release and removes the link "current". The stop does not depend on the disk.
func (o *appOps) withdraw(life context.Context, was activeRelease, stop appstate.Stop) outcome {
	forgetErr := o.dir.forgetSwitch()
	o.markStopped(was.goal)
	o.endRunsFor(life, stop)
	var byDefault time.Duration
	if was.svc != nil && len(o.listens(was.goal)) > 0 {
		byDefault = defaultDeregisterDelay(&was.goal.Deploy)
	}
	if o.depart(life, o.departureOf(life, was, stop.Goal), byDefault); life.Err() != nil { // the next agent repeats it
		return outcome{now: was, err: life.Err(), interrupted: true}
	}
	if was.svc != nil {
		if was.svc.Drain(life, &was.goal.Deploy); life.Err() != nil { // the next agent continues
			return outcome{now: was, err: life.Err(), interrupted: true}
		}
		was.svc.Stop()
		was.svc = nil
	}
	if err := o.stopAll(was.goal); err != nil {
		now, backErr := o.goBack(life, was)
		return outcome{now: now, err: errors.Join(err, backErr)}
	}
	return outcome{leftovers: errors.Join(forgetErr, o.dir.removeCurrent(), o.releasePorts(stop.Temporary), o.clearSecrets())}
}
