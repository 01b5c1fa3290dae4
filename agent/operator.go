package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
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
	"github.com/starlingdeploy/starling/agent/netns"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/agent/proxy"
	"github.com/starlingdeploy/starling/agent/vault"
	"github.com/starlingdeploy/starling/internal/rollout/blame"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// standing is what an app runs on this machine: a goal's release and, if it has a
// run command or a unit, its instance. It belongs to the loop, or to the
// single operation on the app that is under way.
type standing struct {
	goal *starling.Goal  // nil: nothing
	svc  driver.Instance // nil: placed on disk only

	registration *registration // nil: no register hook was due
}

// operator changes what an app runs. Only its methods move the link "current" and start or stop child processes. They
// run one at a time for each app, except oneOffCommand, which changes nothing.
type operator struct {
	upgrade func(ctx context.Context, dir, attempt string) error // see Config.Upgrade
	// awaitTurn waits until this machine may stop the app for a switch. done ends its turn. Nil: no wait.
	awaitTurn func(ctx context.Context, goal *starling.Goal, was standing) (done func(), err error)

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
	now    standing
	err    error          // why the goal failed here; nil: it is reached
	broken bool           // interrupted by a newer goal or the end of the agent: neither reached nor failed
	moved  starling.Bytes // transferred to repair the release

	leftovers error // why files of a stopped release remain

	started       bool // a hook or program of the release may have run
	stoppedFirst  bool // the previous release was stopped for it
	before, after blame.Checks
}

// driverOf selects the driver that runs a spec's releases.
func (o *operator) driverOf(d *starling.DeploySpec) driver.Driver {
	switch {
	case d.Supervised():
		return o.native
	case d.SystemdUnit != "":
		return o.systemd
	}
	return driver.Files{}
}

// specOf describes a goal's release to its driver. The spec is usable even with an error, such as a variable that is not set.
func (o *operator) specOf(goal *starling.Goal, secrets map[string]string) (*driver.Spec, error) {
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
func (o *operator) boundOutput(goal *starling.Goal) {
	if goal.Deploy.Supervised() {
		bounds := goal.Deploy.LogsOrDefault()
		o.out.Bound(int64(bounds.MaxMB)<<20, bounds.Files)
		if goal.Deploy.HasAccessLog() {
			o.access.Bound(int64(bounds.MaxMB)<<20, bounds.Files)
		}
	}
}

// stopAll ends all processes of the app and closes its ports.
func (o *operator) stopAll(running *starling.Goal) error {
	how := &starling.DeploySpec{}
	if running != nil {
		how = &running.Deploy
	}
	o.native.ClosePorts()
	return o.native.Cleanup(how)
}

// goBack restores the release that ran before a failed activation.
func (o *operator) goBack(ctx context.Context, was standing) (standing, error) {
	if was.goal == nil || !was.goal.Deploy.Supervised() {
		o.native.ClosePorts()
	}
	if was.goal == nil {
		return standing{}, o.dir.removeCurrent()
	}
	now := standing{goal: was.goal}
	secrets, err := o.vault.Fetch(ctx, was.goal)
	if err != nil { // never start a program without its secrets
		o.native.ClosePorts()
		return now, err
	}
	spec, err := o.resume(was.goal, secrets)
	if err == nil {
		now.svc, err = o.driverOf(&was.goal.Deploy).Start(ctx, spec)
	}
	return now, err
}

// resume makes a release that has passed its trial current again, and returns its spec.
func (o *operator) resume(goal *starling.Goal, secrets map[string]string) (*driver.Spec, error) {
	err := o.dir.makeData()
	if err == nil {
		err = o.admit(goal)
	}
	if err == nil {
		err = o.own(o.dataOwnerOf(goal), succession{})
	}
	if err != nil {
		o.log.Error("the release's data directory may be missing", "error", err) // it had one when it was activated
	}
	if err := o.provideBinary(&goal.Deploy); err != nil {
		o.log.Error("the release may be unable to start", "error", err)
	}
	spec, err := o.specOf(goal, secrets)
	if err != nil {
		o.log.Error("the release may be missing environment variables", "error", err) // it had them when it was activated
	}
	spec.Accepted = true
	o.boundOutput(goal)
	return spec, o.dir.switchTo(goal.Artifact)
}

// withdraw stops the running release and removes the link "current". The stop does not depend on the disk.
func (o *operator) withdraw(life context.Context, was standing, stop appstate.Stop) outcome {
	forgetErr := o.dir.forgetSwitch()
	o.markStopped(was.goal)
	o.endRunsFor(life, stop)
	var byDefault time.Duration
	if was.svc != nil && len(o.listens(was.goal)) > 0 {
		byDefault = defaultDeregisterDelay(&was.goal.Deploy)
	}
	if o.depart(life, o.departureOf(life, was, stop.Goal), byDefault); life.Err() != nil { // the next agent repeats it
		return outcome{now: was, err: life.Err(), broken: true}
	}
	if was.svc != nil {
		if was.svc.Drain(life, &was.goal.Deploy); life.Err() != nil { // the next agent continues
			return outcome{now: was, err: life.Err(), broken: true}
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

// restore adopts or restarts the recorded release after the agent has started. Processes of generation since are adopted too.
func (o *operator) restore(ctx context.Context, running *starling.Goal, since starling.Generation) outcome {
	if running == nil {
		return outcome{err: errors.Join(o.stopAll(nil), o.dir.removeCurrent())}
	}
	svc, err := o.adopt(ctx, running, since)
	o.vault.ScrubOutput()
	if errors.Is(err, errUnusableImage) { // retrying cannot help, and the goal may have changed
		o.log.Error("not restarting the last running release", "error", err)
		o.native.ClosePorts()
		return outcome{}
	}
	if errors.Is(err, vault.ErrRefused) && errors.Is(err, driver.ErrNotRunning) { // retried, because the server may be outdated
		o.native.ClosePorts()
	}
	return outcome{now: standing{goal: running, svc: svc}, err: o.vault.MaskError(err)}
}

var errUnusableImage = errors.New("the image cannot be used")

// restoreSecretsWait is short, because a restore is repeated, and blocks reports and newer goals while it lasts.
const restoreSecretsWait = 10 * time.Second

func (o *operator) adopt(ctx context.Context, running *starling.Goal, since starling.Generation) (driver.Instance, error) {
	d := &running.Deploy
	if err := o.prepareImage(ctx, running); err != nil && ctx.Err() != nil {
		return nil, ctx.Err()
	} else if err != nil {
		if _, unusable := o.openImage(running); unusable != nil { // the goal is activated anew, which reports the reason
			return nil, errors.Join(err, errUnusableImage, o.native.Cleanup(d))
		}
		o.log.Error("the release could not be restarted", "error", err)
	}
	secrets, secretsErr := o.vault.FetchWithin(ctx, running, restoreSecretsWait)
	start := o.driverOf(d).Adopt
	if !d.Supervised() {
		o.native.ClosePorts() // an interrupted activation may have started programs
		if err := o.native.StopKeepers(d); err != nil {
			return nil, err
		}
		if secretsErr != nil {
			return nil, errors.Join(secretsErr, driver.ErrNotRunning)
		}
		if !o.dir.leadsTo(running.Artifact) { // a unit may be running another release
			start = o.driverOf(d).Start
		}
	}
	spec, err := o.resume(running, secrets)
	if err != nil {
		return nil, err
	}
	spec.Since, spec.SecretsErr = since, secretsErr
	overlaps := o.overlapsEarlier(running)
	svc, err := start(ctx, spec)
	if err == nil {
		o.settle(succession{change: overlaps}, running)
	}
	if err == nil && secretsErr != nil {
		o.log.Error("the release keeps running, but would be restarted without its secrets", "error", secretsErr)
	}
	return svc, err
}

// KeepRelease is the main function of the processes that Config.Keeper starts: keepers, proxies, runners of jobs, and containers' launchers and inits.
// args follow the arguments in Config.Keeper.
func KeepRelease(ctx context.Context, args []string, in io.Reader) error {
	switch {
	case len(args) == 0:
	case args[0] == proxy.Arg:
		return proxy.Main(ctx, args[1:])
	case args[0] == jobrun.Arg:
		return jobrun.Main(ctx, in)
	case args[0] == netns.Arg:
		return netns.Main(args[1:])
	case args[0] == container.Arg:
		return container.Main(args[1:])
	case args[0] == container.PreflightArg:
		return container.LoadProgram(args[1:])
	case args[0] == container.InitArg:
		os.Exit(container.Init(args[1:]))
	}
	return proc.KeepRelease(ctx, args, in)
}

// EndApps stops all keepers and releases of a data directory, and removes their secrets. No agent may use the directory
// meanwhile. It is for decommissioning a machine: an agent that merely exits leaves its apps running.
func EndApps(dataDir string, log *slog.Logger) error {
	dir, err := filepath.Abs(dataDir)
	if err != nil {
		return fmt.Errorf("end apps: %w", err)
	}
	return errors.Join(stopApps(dir, log), vault.RemoveAll(dir))
}

// stopApps stops all apps of a data directory at once, each as its record says.
func stopApps(dir string, log *slog.Logger) error {
	entries, err := os.ReadDir(filepath.Join(dir, appsDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("end apps: %w", err)
	}
	all := make([]error, len(entries))
	var ending sync.WaitGroup
	for i, e := range entries {
		ending.Go(func() {
			app := appDir(filepath.Join(dir, appsDir, e.Name()))
			var running *starling.Goal
			if rec, err := loadRecord(app); err == nil {
				running = rec.Running
			}
			o := &operator{native: native.New(native.Config{AppDir: string(app), Log: log})}
			if running != nil {
				all[i] = o.native.DrainKept(context.Background(), &running.Deploy)
			}
			runs := &jobrun.Store{Dir: app.join(runsName), Log: log}
			runs.StopAll(context.Background(), "the machine was taken out of service")
			all[i] = errors.Join(all[i], o.stopAll(running))
		})
	}
	ending.Wait()
	return errors.Join(all...)
}
