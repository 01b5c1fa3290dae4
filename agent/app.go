package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/agent/fault"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// app is where one app stands on this machine. The loop owns it. Its state makes all decisions, and it performs them.
type app struct {
	a    *Agent
	name string
	dir  appDir
	log  *slog.Logger
	ops  appOps

	state  *appstate.State
	events []appstate.Event // the one being applied, and the few that its effects have raised

	now         activeRelease // what runs; lent to op while that is under way
	reach       reachable
	op          *operation
	remark      operationRemark
	turn        turn
	download    *download
	spare       *spare
	spareDue    bool                         // this process has fetched a release since it last began a spare
	cancelCheck context.CancelFunc           // of the last image check
	releases    map[starling.Digest]*release // complete ones
	bytes       starling.Bytes               // moved for the goal
	stats       *downloadStats               // of the goal's download; nil: none yet
	trace       goalTrace

	stagedBytes starling.Bytes // moved for the staged build by downloads that have ended

	reassigning int  // see reassignRequests
	hadRuns     bool // see clearSecretsAfterRuns
}

// step applies an event and performs its effects. An event that an effect raises waits until all of them are done.
// A panic in one effect does not skip the others, whose answers the state awaits.
func (p *app) step(ev appstate.Event) {
	if p.events = append(p.events, ev); len(p.events) > 1 {
		return
	}
	defer func() { p.events = nil }()
	for ; len(p.events) > 0; p.events = p.events[1:] {
		var effects []appstate.Effect
		p.a.of(p, p.observe)
		p.a.of(p, func() { effects = p.state.Step(time.Now(), p.events[0]) })
		if len(effects) > 0 && p.state.Managed() {
			p.a.of(p, p.shareRecord)
		}
		for _, e := range effects {
			p.a.of(p, func() { p.perform(e) })
		}
		p.a.of(p, p.returnTurn)
		p.a.of(p, p.steerSpare)
	}
}

// shareRecord passes the record on to those that work outside the loop, before a step's effects start any of them.
func (p *app) shareRecord() {
	goal := p.state.Record().Goal
	p.ops.native.Requests().Follow(goal)
	p.ops.noteRollout(goal)
	p.noteOlderFiles()
	p.offerAssets()
}

// stepAll applies an event to every app.
func (a *Agent) stepAll(ev appstate.Event) { a.each(func(p *app) { p.step(ev) }) }

func (p *app) perform(effect appstate.Effect) {
	switch e := effect.(type) {
	case appstate.Restore, appstate.Activate, appstate.Stop:
		p.operate(e)
	case appstate.Adopt:
		p.now.goal = e.Goal
		p.reassignRequests(e.Goal)
	case appstate.Cancel:
		p.op.interrupt(e)
	case appstate.Save:
		p.save(e.Record)
	case appstate.Verify:
		err := fault.Safely(func() error { return p.a.checkProvenance(e.Goal) })
		p.step(appstate.Verified{Problem: problemOf(err)})
		fault.Log(p.log, err)
	case appstate.Download:
		p.fetch(e)
	case appstate.CancelDownload:
		if p.download != nil {
			p.download.end()
		}
	case appstate.CheckImage:
		p.checkImage(e)
	case appstate.CancelImageCheck:
		p.cancelCheck()
	case appstate.Remove:
		p.remove(e.Artifact, nil)
	case appstate.Purge:
		p.async(func() appstate.Event { return appstate.Purged{Problem: problemOf(p.ops.purge(e.Goal))} })
	case appstate.Forget:
		p.a.forgetApp(p.name)
	case appstate.SetTimer:
		p.async(func() appstate.Event {
			_ = retry.Sleep(p.a.run.ctx, e.After) // it fails only when the agent ends
			return appstate.TimerFired{}
		})
	case appstate.Measure:
		p.bytes, p.stats = starling.Bytes{}, nil
		p.beginTrace()
	case appstate.Publish:
		p.a.of(p, p.a.steerSwarm) // its panic must still be reported
		p.publish()
	case appstate.Log:
		p.log.Log(p.a.run.ctx, slog.Level(e.Level), e.Message, e.Args...)
	default:
		panic(fmt.Sprintf("unknown effect %T", e))
	}
}

// async runs do in a worker, and applies its answer. Once the agent is ending, a failure may be due to that, and is dropped.
func (p *app) async(do func() appstate.Event) {
	p.a.run.work(func() {
		if ev := do(); p.a.run.ctx.Err() == nil {
			p.a.run.post(effectDone{p: p, answer: ev})
		}
	})
}

type effectDone struct {
	light
	p      *app
	answer appstate.Event
}

func (e effectDone) apply() { e.p.step(e.answer) }

// serviceChanged says that the status of an app's service has changed.
type serviceChanged struct {
	light
	p *app
}

func (e serviceChanged) apply() { e.p.publish() }

// fetch starts a download, unless another app is fetching the same artifact.
func (p *app) fetch(e appstate.Download) {
	ctx, cancel := context.WithCancel(p.a.run.ctx)
	defer func() {
		if p.download == nil { // also after a panic
			cancel()
			p.step(appstate.DownloadDeferred{})
		}
	}()
	var recycling *retired
	if p.releases[e.Recycle] != nil {
		recycling = newRetired(ctx)
	}
	if !e.Recycle.IsZero() {
		p.remove(e.Recycle, recycling)
	}
	if p.a.swarm.downloads[e.Goal.Artifact] == nil {
		if recycling == nil {
			recycling = p.takeSpare(ctx)
		}
		p.download = p.a.startDownload(ctx, cancel, p, e.Goal, recycling)
	}
}

// remove has a worker remove a release's directory. recycling may be nil.
func (p *app) remove(d starling.Digest, recycling *retired) {
	rel, dir := p.releases[d], p.dir.release(d)
	delete(p.releases, d)
	if rel != nil {
		p.a.catalog.remove(rel)
	}
	p.async(func() appstate.Event {
		unkept := p.dir.keepWritten(dir, rel)
		err := unkept
		if rel != nil {
			err = errors.Join(err, rel.close())
		}
		switch {
		case unkept != nil:
			recycling.withhold()
		case recycling != nil:
			err = errors.Join(err, recycling.offer(rel, dir))
		default:
			err = errors.Join(err, removeRelease(dir))
		}
		return appstate.Removed{Artifact: d, Problem: problemOf(errors.Join(err, p.a.collectLayers()))}
	})
}
