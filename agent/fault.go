package agent

import (
	"errors"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/agent/fault"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/swarm"
)

// A panic in the work for one app must not end the agent, which supervises all apps. So panics are recovered wherever
// the affected state is known, and that state is abandoned:
//
//   - in a worker, which owns its data: the app's goal fails;
//   - in the loop, while it handles an app: the app is left unchanged until its next generation;
//   - in the swarm runner or swarm.Peer, which all apps share: both are reset, and the artifact involved
//     is excluded. After maxSwarmFaults panics, this machine leaves all swarms and fetches nothing.
//
// Any other panic ends the agent, because its state can no longer be trusted.

const maxSwarmFaults = 5 // per run of the agent

// of calls do in the loop and recovers a panic, which it attributes to p, or to the swarm if p is nil.
func (a *Agent) of(p *app, do func()) {
	err := fault.Catch(do)
	switch {
	case err == nil:
	case p == nil || a.swarm.busy: // a panic during a swarm step is the swarm's, even if an app caused the step
		fault.Log(a.log, err)
		a.resetSwarm(err)
	default:
		fault.Log(p.log, err)
		if p.state.Phase() != appstate.Suspended {
			p.step(appstate.Panicked{Reason: err.Error()})
		}
	}
}

// each calls do for every app, and recovers panics.
func (a *Agent) each(do func(*app)) {
	for _, name := range sortedKeys(a.apps) {
		p := a.apps[name]
		a.of(p, func() { do(p) })
	}
}

// runOperation runs an operation. If that panics, it stops the app's processes and restores the previous release.
func (p *app) runOperation(restoring bool, was activeRelease, do func() outcome) (out outcome) {
	bug := fault.Catch(func() { out = do() })
	if bug == nil {
		return out
	}
	fault.Log(p.log, bug)
	if restoring { // it is tried again
		return outcome{now: was, err: bug}
	}
	again := fault.Catch(func() {
		if was.svc != nil {
			was.svc.Stop()
			was.svc = nil
		}
		err := p.ops.stopAll(was.goal)
		now, backErr := p.ops.goBack(p.a.run.ctx, was)
		out = outcome{now: now, err: errors.Join(bug, err, backErr)}
	})
	if again != nil {
		fault.Log(p.log, again)
		out = outcome{err: errors.Join(bug, again)}
	}
	return out
}

// resetSwarm resets the swarm runner, whose state is unknown after a panic.
func (a *Agent) resetSwarm(err error) {
	f := a.swarm
	if f.faults++; f.faults >= maxSwarmFaults {
		a.log.Error("downloads are disabled on this machine until its agent restarts", "faults", f.faults)
		f.off = err
	}
	if !f.about.IsZero() {
		f.barred[f.about] = err
	}
	f.reset()
	for _, d := range f.downloads {
		if d.rel != nil && !d.ended {
			d.join()
		}
	}
	a.stepAll(appstate.Reconcile{})
}

// refuses returns why this machine does not join an artifact's swarm, or nil.
func (f *swarmRunner) refuses(artifact starling.Digest) error {
	if f.off != nil {
		return f.off
	}
	return f.barred[artifact]
}

// reset forgets everything but the members and the downloads.
func (f *swarmRunner) reset() {
	f.todo, f.busy, f.about = nil, false, starling.Digest{}
	f.wake.Stop()
	for _, d := range f.dials {
		d.cancel()
	}
	clear(f.dials)
	for _, l := range f.links {
		f.drop(l)
	}
	for _, c := range f.fetches {
		c.run.cancel()
	}
	clear(f.fetches)
	clear(f.parts)
	clear(f.slots)
	f.brain, f.saturated = f.newBrain(), false
	f.step(swarm.Origins{Names: f.caches.names()})
}

// aboutOf returns the artifact of an event, or zero if the event is not specific to one.
func aboutOf(ev swarm.Event) starling.Digest {
	switch ev := ev.(type) {
	case swarm.Begin:
		return ev.Artifact
	case swarm.End:
		return ev.Artifact
	case swarm.Members:
		return ev.Artifact
	case swarm.PeerHas:
		return ev.Artifact
	case swarm.Answered:
		return ev.Artifact
	case swarm.FetchProgress:
		return ev.Artifact
	case swarm.Pending:
		return ev.Artifact
	case swarm.Got:
		return ev.Artifact
	case swarm.Failed:
		return ev.Artifact
	case swarm.Held:
		return ev.Artifact
	case swarm.Lost:
		return ev.Artifact
	}
	return starling.Digest{}
}

func (e operationDone) owner() *app { return e.p }

func (e effectDone) owner() *app { return e.p }

func (e serviceChanged) owner() *app { return e.p }

func (e downloadBroken) owner() *app { return e.d.app }

func (e downloadPrepared) owner() *app { return e.d.app }

func (e downloadRetry) owner() *app { return e.d.app }

func (e downloadSealed) owner() *app { return e.d.app }

func (e downloadSynced) owner() *app { return e.d.app }

func (e chunkFetched) owner() *app { return e.d.app }
