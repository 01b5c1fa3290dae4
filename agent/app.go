package agent

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const localRetry = 2 * time.Second // after this machine's disk failed us

// app is where one app stands on this machine. The loop owns it.
type app struct {
	a    *Agent
	name string
	dir  appDir
	log  *slog.Logger
	ops  operator

	rec     *record
	chosen  bool   // the goal's selector chooses this machine
	leaving bool   // it does not any more; see leaving.go
	version uint64 // of rec; counts changes
	saved   uint64 // the version that is on disk
	saving  bool

	now       standing // what runs; lent to op while that is under way
	reach     reachable
	cleared   bool  // it was deleted, and what it has left is being removed or gone
	resumed   bool  // what ran before the start of the agent runs again
	unresumed error // why not, after an attempt
	pausing   bool  // later is under way
	noSpace   error // why the last activation is to be repeated
	op        *operation
	revert    *replacedRevert
	baseline  baseline
	download  *download
	staging   imageStaging
	releases  map[starling.Digest]*release // complete ones
	removing  map[starling.Digest]bool     // being removed from disk
	bytes     starling.Bytes               // moved for the goal
	stats     *downloadStats               // of the goal's download; nil: none yet
	problem   error                        // of the last attempt to save the record
	broken    *breakdown                   // nil: it works

	trace    goalTrace
	attempts attempts

	reassigning int // see reassignRequests

	attested starling.Generation // whose provenance was found good
}

// operation is a change of what runs, by one worker.
type operation struct {
	goal   *starling.Goal // nil: the restoring at a start, which nothing interrupts
	cancel context.CancelCauseFunc

	signalRollback context.CancelFunc // shortens the waits of an activation; nil for other operations
}

// accept takes in a goal from the servers, if it is newer than what is known.
func (p *app) accept(g *starling.Goal) {
	old := p.rec.Goal
	if !g.Supersedes(old) {
		return
	}
	if old != nil && g.Generation == old.Generation && g.Artifact != old.Artifact && !g.Deleted {
		p.log.Error("ignoring a goal whose artifact changed within a generation",
			"generation", g.Generation.String(), "artifact", g.Artifact.Short(), "before", old.Artifact.Short())
		return
	}
	if _, err := starling.StoredSelector(g.Deploy.Targets); err != nil {
		p.log.Error("cannot read a goal's targets; the current release keeps running: upgrade this machine", "generation", g.Generation.String(), "error", err)
		return
	}
	if old == nil || g.Generation != old.Generation {
		p.log.Info("new goal", "generation", g.Generation.String(), "artifact", g.Artifact.Short(), "deployment", g.Deployment)
		if !g.Artifact.IsZero() {
			p.rec.use(g.Artifact, time.Now())
		}
		p.bytes, p.stats, p.noSpace, p.attempts = starling.Bytes{}, nil, nil, attempts{}
		p.rememberRevert()
	}
	if old == nil {
		p.rec.OutputMarks = []outputMark{{Generation: g.Generation}}
	}
	was := p.chosen
	p.rec.Goal = withDefaults(g)
	p.choose()
	p.noteLeaving(old == nil || g.Generation != old.Generation, was)
	if old == nil || g.Generation != old.Generation {
		p.beginTrace()
		p.endInheritedDrain()
	}
	p.changedRecord()
}

// withDefaults returns a copy of g without zero time-outs: a server fills them in,
// but a machine must not spin if one does not.
func withDefaults(g *starling.Goal) *starling.Goal {
	c := g.Understood()
	c.Deploy.Health = copyOf(c.Deploy.Health)
	c.Deploy.Processes = maps.Clone(c.Deploy.Processes)
	for name, p := range c.Deploy.Processes {
		p.Health = copyOf(p.Health)
		c.Deploy.Processes[name] = p
	}
	a := starling.App{Deploy: c.Deploy}
	a.SetDefaults()
	c.Deploy = a.Deploy
	return &c
}

func copyOf(h *starling.Health) *starling.Health {
	if h == nil {
		return nil
	}
	own := *h
	return &own
}

// choose notes whether the goal's selector chooses this machine. One that cannot be read, as after
// a downgrade, leaves it to what runs.
func (p *app) choose() {
	if p.rec.Drained {
		p.chosen = false
		return
	}
	sel, err := starling.StoredSelector(p.rec.Goal.Deploy.Targets)
	p.chosen = err == nil && sel.Matches(p.a.node()) || err != nil && p.rec.Running != nil
}

// wanted returns the artifact that this machine is to run; zero: none.
func (p *app) wanted() starling.Digest {
	if !p.chosen {
		return starling.Digest{}
	}
	return p.rec.Goal.Artifact
}

// due reports whether the goal may be activated here now.
func (p *app) due() bool {
	g := p.rec.Goal
	node := &p.a.conf.Node
	if p.rec.Drained {
		return !p.failed() // no wave is waited for
	}
	return g.Stage.AtLeast(starling.StageActivate) && !g.Holds(node.Region) && g.Selects(node, !p.chosen) && !p.failed()
}

// failed reports whether the goal's generation has failed here.
func (p *app) failed() bool {
	return p.rec.Failed != nil && p.rec.Failed.Generation == p.rec.Goal.Generation
}

// reconcile does the next thing that brings the machine nearer to the goal. It is
// called after every change and may be called at any time.
func (p *app) reconcile() {
	if p.rec.Goal == nil || p.broken != nil || p.cleared {
		return
	}
	p.ops.native.Requests().Follow(p.rec.Goal)
	p.enforceProvenance()
	p.steerDownload()
	p.stageImage()
	p.steerRun()
	p.tidy()
	p.clearAway()
	p.a.steerSwarm()
	p.publish()
}

// steerDownload starts and stops the download of the goal's artifact.
func (p *app) steerDownload() {
	g, want := p.rec.Goal, p.wanted()
	need := !want.IsZero() && g.Stage.AtLeast(starling.StageFetch) && !p.failed() && !p.rec.holds(want)
	if !need && p.lacksBaseline() { // after the goal's artifact, so that it never delays a deployment
		g, want, need = p.baseline.goal, p.baseline.want, true
	}
	if d := p.download; d != nil {
		if !need || d.artifact != want {
			d.end() // comes back when it has ended
		}
		return
	}
	if need && !p.removing[want] && p.a.swarm.downloads[want] == nil {
		p.download = p.a.startDownload(p, g)
	}
}

// steerRun starts the operation that is due, or interrupts one that a newer goal
// has made void.
func (p *app) steerRun() {
	g, want, running, since := p.rec.Goal, p.wanted(), p.rec.Running, p.rec.Since
	switch {
	case p.op != nil:
		if p.op.goal != nil && p.op.goal.Generation != g.Generation {
			p.interrupt()
		} else if p.op.goal != nil && p.rec.Drained {
			p.op.cancel(errDrained)
		}
	case p.noSpace != nil && p.pausing:
	case p.supersedesUnstarted() && want.IsZero():
		p.startWithdrawal(g)
	case p.supersedesUnstarted() && p.staged():
		p.startActivation(g)
	case p.behind() && !p.lacksBaseline() && !p.revertPending() && !p.comesBack() && p.saved == p.version &&
		(p.resumed || errors.Is(p.unresumed, driver.ErrNotRunning)):
		p.switchToBaseline()
	case !p.resumed:
		if !p.pausing {
			p.operate(nil, func(ctx context.Context, _ standing) outcome { return p.ops.restore(ctx, running, since) })
		}
	case p.comesBack():
		p.rec.Running, p.rec.Stood, p.resumed = p.rec.Stood.Running, nil, false
		p.changedRecord()
		p.steerRun()
	case p.revertPending() && p.saved == p.version:
		p.applyReplacedRevert()
		p.steerRun()
	case !p.due() || p.saved < p.version: // no step before the goal that asks for it is on disk
	case want.IsZero():
		p.startWithdrawal(g)
	case running != nil && running.Generation == g.Generation:
	case p.needsPreflight():
	case p.rec.adoptable(g) && p.ails() == "":
		p.log.Info("the goal's release is already running", "generation", g.Generation.String())
		p.adopt(g)
	case p.staged():
		p.startActivation(g)
	}
}

// adopt records that the running release is that of g.
func (p *app) adopt(g *starling.Goal) {
	p.rec.Since = cmp.Or(p.rec.Since, p.rec.Running.Generation)
	p.now.goal, p.rec.Running = g, g
	p.reassignRequests(g)
	p.changedRecord()
}

// supersedesUnstarted reports whether a newer goal or a stop is due while the recorded release could not be started. It
// must not wait for the release, whose secrets may never become available.
func (p *app) supersedesUnstarted() bool {
	return !p.resumed && errors.Is(p.unresumed, driver.ErrNotRunning) && p.now.goal != nil &&
		(p.now.goal.Generation != p.rec.Goal.Generation || !p.chosen) && p.due() && p.saved == p.version
}

func (p *app) startWithdrawal(g *starling.Goal) {
	if p.now.goal != nil {
		p.operate(g, func(_ context.Context, was standing) outcome { return p.ops.withdraw(p.a.run.ctx, was) })
	}
}

func (p *app) startActivation(g *starling.Goal) {
	rollbackDue, signal := context.WithCancel(context.Background())
	p.operate(g, p.withChecks(g, func(ctx context.Context, was standing) outcome {
		return p.ops.activate(p.a.run.ctx, ctx, rollbackDue, g, was)
	}))
	p.op.signalRollback = signal
}

// operate has a worker change what runs. goal is nil for the restoring at a start.
func (p *app) operate(goal *starling.Goal, do func(context.Context, standing) outcome) {
	ctx, cancel := context.WithCancelCause(p.a.run.ctx)
	was := p.now
	p.op, p.now = &operation{goal: goal, cancel: cancel}, standing{}
	p.a.run.work(func() {
		defer cancel(nil)
		p.a.run.post(operationDone{p: p, goal: goal, out: p.operated(goal == nil, was, func() outcome { return do(ctx, was) })})
	})
}

// operationDone gives back what was lent to an operation.
type operationDone struct {
	p    *app
	goal *starling.Goal
	out  outcome
}

func (e operationDone) discard() {
	if e.out.now.svc != nil {
		e.out.now.svc.Leave()
	}
}

func (e operationDone) apply() {
	p, out := e.p, e.out
	p.op, p.now, p.noSpace = nil, out.now, nil
	p.serving() // the next operation may start before this is reported, and reports what was served when it began
	p.bytes = p.bytes.Add(out.moved)
	p.noteAttempt(e.goal, &out)
	if p.revert != nil && e.goal != nil && e.goal.Generation.Compare(p.revert.goal.Generation) >= 0 {
		p.revert = nil
	}
	switch {
	case e.goal == nil:
		p.resumed, p.unresumed = out.err == nil, out.err
		if out.err != nil {
			p.log.Error("cannot restore the last running release; retrying", "error", out.err)
			p.later()
		} else if out.now.goal == nil && p.rec.Running != nil {
			p.rec.Running = nil
			p.changedRecord()
		} else if p.markOutput() {
			p.changedRecord()
		}
		p.reconcile()
		return
	case out.broken, errors.Is(out.err, errGone):
		p.log.Info("activation interrupted", "generation", e.goal.Generation.String(), "error", out.err)
	case isDiskFull(out.err) && out.now.goal == nil: // nothing runs, so another attempt disturbs nothing
		p.log.Error("activation needs disk space; retrying", "generation", e.goal.Generation.String(), "error", out.err)
		p.noSpace, p.baseline.tried = out.err, starling.Generation{}
		p.later()
	case out.err != nil:
		p.log.Error("activation failed", "generation", e.goal.Generation.String(), "artifact", e.goal.Artifact.Short(), "error", out.err)
		if !p.failed() || e.goal.Generation == p.rec.Goal.Generation { // keep the failure of a newer goal
			p.rec.Failed = p.failureOf(e.goal, &out)
		}
	default:
		p.rec.Since = starling.Generation{}
		p.log.Info("goal reached", "generation", e.goal.Generation.String(), "artifact", e.goal.Artifact.Short())
	}
	if out.err == nil || out.now.svc != nil {
		p.resumed, p.unresumed = true, nil
	}
	p.rec.Running = out.now.goal
	if out.now.goal != nil && !p.rec.Drained {
		p.rec.Stood = nil
	}
	p.changedRecord()
	p.reconcile()
}

// changedRecord has the record saved.
func (p *app) changedRecord() {
	p.markOutput()
	p.version++
	p.save()
}

// save starts a worker that writes the record, unless one is under way, after
// which it goes on with what has changed since.
func (p *app) save() {
	if p.saving || p.saved == p.version {
		return
	}
	b, err := json.Marshal(p.rec)
	version := p.version
	p.saving = true
	p.a.run.work(func() {
		if err == nil {
			if err = makeDirs(string(p.dir)); err == nil {
				err = p.a.writeRecord(p.dir.join(recordName), b)
			}
		}
		p.a.run.post(recordSaved{p: p, version: version, err: err})
	})
}

type recordSaved struct {
	light
	p       *app
	version uint64
	err     error
}

func (e recordSaved) apply() {
	p := e.p
	p.saving = false
	if e.err != nil {
		p.log.Error("cannot save the app record; retrying", "error", e.err)
		p.problem = e.err
		p.publish()
		p.later()
		return
	}
	p.problem = nil
	p.saved = e.version
	p.save()
	p.reconcile()
}

// later reconciles after a while: something local has failed.
func (p *app) later() {
	if p.pausing {
		return
	}
	p.pausing = true
	p.a.run.work(func() {
		select {
		case <-time.After(localRetry):
		case <-p.a.run.ctx.Done():
		}
		p.a.run.post(pauseOver{p: p})
	})
}

type pauseOver struct {
	light
	p *app
}

func (e pauseOver) apply() {
	e.p.pausing = false
	e.p.save()
	e.p.reconcile()
}

// serviceChanged says that the status of an app's service has changed.
type serviceChanged struct {
	light
	p *app
}

func (e serviceChanged) apply() { e.p.publish() }

// surplus returns the releases beyond those to be kept, unless they are in use.
func (p *app) surplus() []starling.Digest {
	keep := max(1, p.rec.Goal.Deploy.Keep)
	if p.rec.Goal.Deleted {
		keep = 0
	}
	return slices.DeleteFunc(p.rec.surplus(keep), func(d starling.Digest) bool {
		return p.removing[d] || p.download != nil && p.download.artifact == d || p.op != nil && p.op.goal != nil && p.op.goal.Artifact == d ||
			p.staging.checking != nil && p.staging.checking.Artifact == d
	})
}

// tidy removes releases beyond those to be kept.
func (p *app) tidy() {
	for _, d := range p.surplus() {
		p.rec.forget(d)
		p.changedRecord()
		p.remove(d, nil)
	}
}

// remove has a worker remove a release's directory. recycling may be nil.
func (p *app) remove(d starling.Digest, recycling *retired) {
	rel, dir := p.releases[d], p.dir.release(d)
	delete(p.releases, d)
	p.removing[d] = true
	if rel != nil {
		p.a.catalog.remove(rel)
	}
	p.a.run.work(func() {
		var err error
		if rel != nil {
			err = rel.close()
		}
		if recycling != nil {
			err = errors.Join(err, recycling.offer(rel, dir))
		} else {
			err = errors.Join(err, removeRelease(dir))
		}
		p.a.run.post(releaseRemoved{p: p, artifact: d, err: errors.Join(err, p.a.collectLayers())})
	})
}

type releaseRemoved struct {
	light
	p        *app
	artifact starling.Digest
	err      error
}

func (e releaseRemoved) apply() {
	delete(e.p.removing, e.artifact)
	if e.err != nil {
		e.p.log.Warn("failed to remove an old release; will retry at the next start", "artifact", e.artifact.Short(), "error", e.err)
	} else {
		e.p.log.Info("old release removed", "artifact", e.artifact.Short())
	}
	e.p.reconcile()
}
