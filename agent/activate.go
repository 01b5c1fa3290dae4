package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"

	"github.com/starlingdeploy/starling"
	"github.com/starlingdeploy/starling/agent/applog"
	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/retry"
)

// EndApps ends all that keepers and releases of the agent of a data directory have running, which nobody may
// use meanwhile. A machine that is given up wants that; an agent that ends leaves apps alone.
func EndApps(dataDir string, log *slog.Logger) error {
	dir, err := filepath.Abs(dataDir)
	if err != nil {
		return fmt.Errorf("end apps: %w", err)
	}
	entries, err := os.ReadDir(filepath.Join(dir, appsDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("end apps: %w", err)
	}
	all := make([]error, len(entries))
	var ending sync.WaitGroup
	for i, e := range entries {
		ending.Go(func() {
			app := appDir(filepath.Join(dir, appsDir, e.Name()))
			how := &starling.DeploySpec{}
			if rec, err := loadRecord(app); err == nil && rec.Running != nil {
				how = &rec.Running.Deploy
			}
			o := &operator{dir: app, log: log}
			all[i] = o.clearAll(how)
		})
	}
	ending.Wait()
	return errors.Join(append(all, os.RemoveAll(vaultOf(dir)))...)
}

// standing is what an app runs on this machine: a goal's release and, if it has a
// run command or a unit, the keeper that keeps it up. It belongs to the loop, or to the
// single operation on the app that is under way.
type standing struct {
	goal *starling.Goal // nil: nothing
	svc  keeper         // nil: placed on disk only
}

// operator changes what an app runs. Its methods are the only code that moves the
// current link and starts or stops children; one runs at a time for an app. Beside it only once is called, which changes nothing.
type operator struct {
	dir       appDir
	root      string // see Config.Root
	node      func() *starling.Node
	env       map[string]string
	out       *applog.File
	bus       systemd
	vault     *vault
	log       *slog.Logger
	notify    func() // a service's status has changed
	crashed   func() // a kept release has ended by itself
	ending    func() // what runs is about to be stopped
	mender    *mender
	repairing sync.Mutex // held while a release is made sure of before it starts again
	keeper    []string   // the program that keeps run commands running without this agent; nil: they are its children
	keeperEnv []string   // of those programs
	ports     *portBook
	literal   map[string]bool                 // see inherited.Literal
	users     *userBook                       // nil: apps run as the agent's user
	gone      func(*release, starling.Digest) // a release, which may have been open, is not on disk any more
}

// outcome ends an operation.
type outcome struct {
	now    standing
	err    error          // why the goal failed here; nil: it is reached
	broken bool           // interrupted by a newer goal or the end of the agent: neither reached nor failed
	moved  starling.Bytes // to repair the release
}

// errSuperseded interrupts an activation.
var errSuperseded = errors.New("a newer goal has come")

// activate is changeOver, after which only the secrets of the two releases stay in memory: the one before may still
// be finishing what it has under way.
func (o *operator) activate(life, ctx, rollbackDue context.Context, goal *starling.Goal, was standing) outcome {
	before := was.goal
	out := o.changeOver(life, ctx, rollbackDue, goal, was)
	out.err = o.vault.hideIn(out.err)
	if out.err == nil && !out.broken {
		o.vault.keep(goal, before)
	}
	return out
}

// changeOver brings the machine from what stands to goal, whose release is on disk.
// The order: verify, pre-hook, stop, switch, start, health, post-hook. Where one fails,
// the release before comes back. life outlives ctx, which a newer goal ends.
func (o *operator) changeOver(life, ctx, rollbackDue context.Context, goal *starling.Goal, was standing) outcome {
	secrets, err := o.vault.fetch(ctx, goal)
	if err != nil {
		return outcome{now: was, err: err, broken: ctx.Err() != nil}
	}
	parts, err := o.partsOf(goal, secrets)
	if err != nil {
		return outcome{now: was, err: err}
	}
	inUse := was.svc != nil && was.goal.Artifact == goal.Artifact // only another way to run it: no file may be replaced yet
	before := proc.NewTree(string(o.dir))                         // of the pre-hook: what it leaves running is the new release's
	users, err := o.makeRoom(goal, was)
	if err != nil {
		return outcome{now: was, err: err}
	}
	moved, err := o.prepare(ctx, goal, parts, inUse, before)
	if err != nil || ctx.Err() != nil {
		return outcome{now: was, err: errors.Join(err, ctx.Err()), broken: ctx.Err() != nil, moved: moved} // nothing was touched
	}
	patient, cancel := untilRollback(life, rollbackDue)
	defer cancel()
	svc, err := o.takeOver(patient, ctx, goal, parts, was, before, users)
	switch {
	case err == nil:
		return outcome{now: standing{goal: goal, svc: svc}, moved: moved}
	case !errors.Is(err, errAlone):
		return outcome{now: was, err: err, broken: ctx.Err() != nil, moved: moved}
	}
	if was.svc != nil {
		o.ending()
	}
	waiting := stopForNext(patient, was)
	was.svc, err = nil, nil
	if err := o.clear(was.goal, before); err != nil {
		o.log.Error("the release before does not end", "error", err) // whether it is in the way, the new one finds out
	}
	if err = o.end(users); err == nil && inUse {
		moved, err = o.verify(ctx, goal, false)
	}
	if err == nil {
		if svc, err = o.bringUp(ctx, goal, parts, waiting); err == nil {
			return outcome{now: standing{goal: goal, svc: svc}, moved: moved}
		}
	}
	if svc != nil {
		waiting = stopForNext(life, standing{svc: svc})
	}
	if clearErr := o.clear(goal); clearErr != nil {
		err = fmt.Errorf("%w; and it does not end: %w", err, clearErr)
	}
	broken := ctx.Err() != nil
	if life.Err() != nil {
		return outcome{now: was, err: err, broken: true} // the next start puts the link back
	}
	now, backErr := o.goBack(life, was, waiting)
	if backErr == nil && !broken && now.svc != nil {
		backErr = now.svc.awaitUp(patient) // only to report it: the release is kept up in any case
	}
	if backErr != nil {
		err = fmt.Errorf("%w; and the release before: %w", err, backErr)
	}
	return outcome{now: now, err: err, broken: broken, moved: moved}
}

// prepare does what comes before the release before is stopped.
func (o *operator) prepare(ctx context.Context, goal *starling.Goal, parts []runPart, inUse bool, tree uint64) (moved starling.Bytes, err error) {
	for _, p := range parts {
		d := p.goal.Deploy
		if !p.main {
			d.Hooks = starling.Hooks{} // they run in the main part's environment
		}
		if err := proc.CheckVariables(&d, p.env, p.name != "" || goal.Deploy.Surrounded()); err != nil {
			return moved, ofPart(p.name, err)
		}
	}
	if err := o.checkPorts(&goal.Deploy); err != nil {
		return moved, err
	}
	if !inUse {
		if moved, err = o.verify(ctx, goal, true); err != nil {
			return moved, err
		}
	}
	if len(goal.Deploy.Hooks.Pre) == 0 {
		return moved, nil
	}
	rel, done, err := o.open(goal.Artifact)
	if err != nil {
		return moved, err
	}
	defer done()
	found, err := rel.tree.Look()
	if err != nil {
		return moved, err
	}
	if err := o.hook(ctx, "pre-hook", goal.Deploy.Hooks.Pre, goal, mainOf(parts).env, tree); err != nil {
		return moved, err
	}
	names, err := rel.tree.Exempt(found)
	if len(names) > 0 {
		o.log.Info("the pre-hook has changed files of the release: they stay so until it is activated again", "files", someOf(names))
	}
	return moved, err
}

// bringUp switches to goal's release and returns once it does well. On an error
// the service that it returns, if any, is still to be stopped.
func (o *operator) bringUp(ctx context.Context, goal *starling.Goal, parts []runPart, waiting porches) (keeper, error) {
	if err := o.dir.switchTo(goal.Artifact); err != nil {
		return nil, err
	}
	svc, err := o.startRelease(goal, parts, startOptions{waiting: waiting})
	if err != nil {
		return nil, err
	}
	switch {
	case svc != nil:
		if err = svc.awaitTrial(ctx); err == nil {
			err = svc.keep()
		}
	case goal.Deploy.Health != nil:
		err = o.checker(goal, mainOf(parts).env).await(ctx)
	}
	if err != nil {
		return svc, err
	}
	return svc, o.hook(ctx, "post-hook", goal.Deploy.Hooks.Post, goal, mainOf(parts).env, 0)
}

// clear ends what a release's hooks and checks have left running, and what an agent that was killed has. Without a
// run command that is the app itself, which only its hooks know how to stop: it is left alone.
func (o *operator) clear(goal *starling.Goal, spare ...uint64) error {
	if goal == nil || !goal.Deploy.Supervised() {
		return nil
	}
	return o.clearAll(&goal.Deploy, spare...)
}

// clearAll ends all processes of the app but those of some trees.
func (o *operator) clearAll(how *starling.DeploySpec, spare ...uint64) error {
	if _, err := proc.AdoptKept(string(o.dir), nil, spare, how, o.log); err != nil {
		return err
	}
	all := proc.Tree{App: string(o.dir), Spare: spare}
	n, err := all.End(proc.StopOf(how))
	all.LeaveCgroups()
	if n > 0 {
		o.log.Warn("processes that the app had left in the background were ended", "processes", n)
	}
	return err
}

// goBack restores what stood before a failed activation.
func (o *operator) goBack(ctx context.Context, was standing, waiting porches) (standing, error) {
	if was.goal == nil {
		return standing{}, o.dir.removeCurrent()
	}
	return o.resume(ctx, was.goal, startOptions{kept: true, waiting: waiting})
}

// resume makes goal's release current again and starts it, already past its trial. With
// adopt a unit that runs it still is left alone, and so are held, processes that do.
func (o *operator) resume(ctx context.Context, goal *starling.Goal, how startOptions) (standing, error) {
	secrets, err := o.vault.fetch(ctx, goal)
	if err != nil && len(how.held) < len(goal.Deploy.Parts()) { // a program without its secrets does worse than none
		return standing{goal: goal}, err
	} else if err != nil {
		o.log.Error("the release goes on, but would be restarted without its secrets", "error", err)
	}
	how.adopt = how.adopt && o.dir.leadsTo(goal.Artifact) // else the unit may run another release
	user := o.userOf(&goal.Deploy)
	err = o.dir.makeData()
	if err == nil {
		err = o.admit(user)
	}
	if err == nil {
		err = o.own(user, false)
	}
	if err != nil {
		o.log.Error("the release may lack a folder for its data", "error", err) // it had one when it was activated
	}
	if !goal.Deploy.Supervised() && !(how.adopt && o.runs(ctx, goal.Deploy.SystemdUnit)) {
		// A child's keeper sees to that itself. Files, and units, which systemd starts without asking, are better than none.
		if _, err := o.verify(ctx, goal, false); err != nil && ctx.Err() == nil {
			o.log.Error("the release is not what it should be", "error", err)
		}
	}
	if err := o.dir.switchTo(goal.Artifact); err != nil {
		return standing{goal: goal}, err
	}
	parts, err := o.partsOf(goal, secrets)
	if err != nil {
		o.log.Error("the release may lack variables", "error", err) // it had them when it was activated
	}
	svc, err := o.startRelease(goal, parts, how)
	return standing{goal: goal, svc: svc}, err
}

// runs reports whether systemd runs a unit just now.
func (o *operator) runs(ctx context.Context, unit string) bool {
	if unit == "" {
		return false
	}
	s, err := o.bus.look(ctx, unit)
	return err == nil && s.running()
}

// withdraw stops what runs and leaves nothing current.
func (o *operator) withdraw(life context.Context, was standing) outcome {
	if was.svc != nil {
		if o.ending(); len(o.listens(was.goal)) > 0 {
			_ = retry.Sleep(life, leaveFirst) // cut short where the agent ends
		}
		was.svc.stop()
		was.svc = nil
	}
	how := &starling.DeploySpec{}
	if was.goal != nil {
		how = &was.goal.Deploy
	}
	if err := errors.Join(o.clearAll(how), o.dir.removeCurrent(), o.ports.release(filepath.Base(string(o.dir))), o.vault.forget()); err != nil {
		now, backErr := o.goBack(life, was, nil)
		return outcome{now: now, err: errors.Join(err, backErr)}
	}
	return outcome{}
}

// restore brings back what the record says runs, after a start of the agent. What was started for since is as good.
func (o *operator) restore(ctx context.Context, running *starling.Goal, since starling.Generation) outcome {
	if running == nil {
		return outcome{err: errors.Join(o.clearAll(&starling.DeploySpec{}), o.dir.removeCurrent())}
	}
	var wanted []proc.KeptRelease
	for _, p := range running.Deploy.Parts() {
		wanted = append(wanted, proc.KeptRelease{Generation: running.Generation, Artifact: running.Artifact, Part: p.Name()}, proc.KeptRelease{Generation: since, Artifact: running.Artifact, Part: p.Name()})
	}
	var now standing
	held, err := proc.AdoptKept(string(o.dir), wanted, nil, &running.Deploy, o.log)
	defer func() {
		if now.svc == nil { // the next attempt finds them again
			for _, p := range held {
				p.LeaveKept()
			}
		}
	}()
	if err != nil {
		return outcome{err: err}
	}
	var spare []uint64
	for _, p := range held {
		spare = append(spare, p.Tree.TreeID)
	}
	if err := o.clear(running, spare...); err != nil {
		return outcome{err: err}
	}
	now, err = o.resume(ctx, running, startOptions{kept: true, adopt: true, held: held})
	o.vault.scrubOutput()
	if errors.Is(err, errRefused) && len(held) == 0 { // waiting changes nothing, and the goal may be another by now
		o.log.Error("what ran before is not started again", "error", err)
		return outcome{}
	}
	return outcome{now: now, err: o.vault.hideIn(err)}
}

// startOptions say how a release is started.
type startOptions struct {
	kept    bool                     // it is past its trial
	adopt   bool                     // a unit that runs it still is left alone
	held    map[string]*proc.Process // that run its parts already
	beside  bool                     // the release before still runs
	rival   pack                     // of that, which listens at the same port; nil: none does
	tree    uint64                   // its processes'; 0: a new one
	waiting porches                  // where connections wait for it
}

// startRelease starts goal's unit or programs; without either it returns nil.
func (o *operator) startRelease(goal *starling.Goal, parts []runPart, how startOptions) (keeper, error) {
	if goal.Deploy.Supervised() {
		o.boundOutput(goal)
		c, err := o.startCrew(parts, how)
		if err != nil {
			return nil, err // not a keeper that is nil
		}
		return c, nil
	}
	p := &parts[0]
	log := o.logOf(p)
	if unit := goal.Deploy.SystemdUnit; unit != "" {
		return startUnit(o.bus, unit, o.checkerOf(p), log, how.kept, how.adopt, o.notify, o.crashed), nil
	}
	return nil, nil
}

// boundOutput keeps as much of the output as a goal says.
func (o *operator) boundOutput(goal *starling.Goal) {
	bounds := goal.Deploy.LogsOrDefault()
	o.out.Bound(int64(bounds.MaxMB)<<20, bounds.Files)
}

func (o *operator) logOf(p *runPart) *slog.Logger {
	log := o.log.With("generation", p.goal.Generation.String(), "artifact", p.goal.Artifact.Short())
	if p.name != "" {
		log = log.With("process", p.name)
	}
	return log
}

// checkerOf returns who tells whether a part is well; nil: it need only run for settleTime.
func (o *operator) checkerOf(p *runPart) *checker {
	if p.goal.Deploy.Health != nil {
		return o.checker(p.goal, p.env)
	}
	if least := p.goal.Deploy.Strategy.MinHealthyTime; least.D() > settleTime {
		return checkOfRunning(least)
	}
	return nil
}

// startPart starts a program of a release, for which connections may wait.
func (o *operator) startPart(p runPart, how startOptions, waiting *porch) (*member, error) {
	goal, log, check := p.goal, o.logOf(&p), o.checkerOf(&p)
	if check != nil && len(how.rival) > 0 {
		check.rival.Store(&how.rival)
	}
	bounds := goal.Deploy.LogsOrDefault()
	argv, _ := p.env.Argv(goal.Deploy.EscapeLiterals(goal.Deploy.Run, o.literal)) // names that are not set were refused, or are meant so
	c := serviceConfig{
		cmd: proc.Command{Argv: argv, Dir: o.dir.tree(goal.Artifact), Env: p.env.List(), TreeID: how.tree, Log: log,
			User: o.userOf(&goal.Deploy), Limits: goal.Deploy.LimitsOrNone(), Secrets: o.vault.maskedLines()},
		out:     applog.Labelled(p.name, o.out),
		check:   check,
		log:     log,
		kept:    how.kept,
		changed: o.notify,
		crashed: o.crashed,
		deploy:  &goal.Deploy,
		ready: func(ctx context.Context) error {
			o.repairing.Lock() // several parts may start again at once
			defer o.repairing.Unlock()
			_, err := o.verify(ctx, goal, false)
			return err
		},
		held: how.held[p.name],
	}
	if o.keeper != nil {
		c.porch = cmp.Or(waiting, &porch{log: log})
		c.porch.ports, c.taking = proc.PortsOf(c.cmd.Env), len(how.rival) > 0
		if check != nil {
			check.porch = c.porch
		}
		c.launch = func(cmd proc.Command) (*proc.Process, error) {
			return proc.StartKept(o.keeper, cmd, proc.KeeperOrder{With: o.keeperEnv, Ours: c.porch.inodes(),
				Beside: how.beside, ListenFDs: goal.Deploy.ListenFDs, Release: proc.KeptRelease{Generation: goal.Generation, Artifact: goal.Artifact, Part: p.name}, Restart: goal.Deploy.RestartOrDefault(),
				Log: o.out.Path, LogMax: int64(bounds.MaxMB) << 20, Logs: bounds.Files,
			})
		}
	}
	svc, err := startService(c)
	if err != nil {
		return nil, ofPart(p.name, err)
	}
	if held := how.held[p.name]; held != nil {
		svc.overlapped = held.Keeper.Beside
	}
	return &member{p, svc}, nil
}

func (o *operator) checker(goal *starling.Goal, env proc.Env) *checker {
	spec := *goal.Deploy.Health
	spec.Exec = goal.Deploy.EscapeLiterals(spec.Exec, o.literal)
	return &checker{spec: spec, dir: o.dir.tree(goal.Artifact), env: env, user: o.userOf(&goal.Deploy), keeper: o.keeper, witness: &witness{env: env}}
}

// hook runs argv in the directory of goal's release, in a process tree that is new if it is 0; an empty one is no hook.
func (o *operator) hook(ctx context.Context, what string, argv []string, goal *starling.Goal, env proc.Env, tree uint64) error {
	if len(argv) == 0 {
		return nil
	}
	argv, _ = env.Argv(goal.Deploy.EscapeLiterals(argv, o.literal)) // as for the run command
	ctx, cancel := context.WithTimeout(ctx, goal.Deploy.Hooks.Timeout.D())
	defer cancel()
	return proc.RunToEnd(ctx, what, proc.Command{Argv: argv, Dir: o.dir.tree(goal.Artifact), Env: env.List(), TreeID: tree, Log: o.log,
		User: o.userOf(&goal.Deploy), Secrets: o.vault.maskedLines()}, o.out)
}
