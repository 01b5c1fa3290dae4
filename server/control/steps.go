package control

import (
	"cmp"
	"time"

	"github.com/starlingdeploy/starling/internal/rollout/blame"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// timers are the ends of a deployment's timed waits. Decide sets them, and queries read a copy.
type timers struct {
	phase starling.Phase // for which they were set
	wave  int

	revertSeenAt time.Time
	bakeEnds     time.Time // zero until the step has settled
	baked        bool
	retrialEnds  time.Time
}

// findings are the failures that take more than one look to see. Only Decide has them.
type findings struct {
	vacant, stuck, staysBroken bool
	harm                       ending
}

// step decides on a deployment whose deadline has not passed: it advances the timers, and then checks the phase's conditions.
func (c *Deciding) step() {
	advance := func(to starling.Phase) func() { return func() { c.advance(to, *c.sum()) } }
	switch c.Dep.Phase {
	case starling.PhaseBuilding:
		c.building()
	case starling.PhaseReplicating:
		c.commitPlaced()
		c.found.vacant = c.vacant(c.sum())
		c.decide(advance(starling.PhaseStaging))
	case starling.PhaseStaging:
		c.commitPlaced()
		if t := c.sum(); !c.timeBroken() {
			c.found.vacant, c.found.stuck = c.vacant(t), c.stuck(t, t.staged() && t.manned())
		}
		if needsApproval(c.Dep) {
			c.decide(advance(starling.PhaseAwaitingApproval))
		} else {
			c.decide(advance(starling.PhaseRollingOut))
		}
	case starling.PhaseAwaitingApproval:
		c.commitPlaced()
		c.decide(nil) // an approver takes the next step
	case starling.PhaseRollingOut:
		c.commitPlaced()
		c.lostHooks()
		if !c.timeBroken() {
			c.fillWave()
			c.observeRollout()
		}
		c.decide(c.endStep)
	}
}

// start starts a queued deployment that is next in its app and has its artifact.
func (c *Deciding) start() {
	c.setTimers(timers{revertSeenAt: c.decider.revertSeenAt(c.View, c.Dep)})
	c.decide(func() { c.propose(raftfsm.TypeStart, raftfsm.Start{ID: c.Dep.ID}) })
}

func (c *Deciding) setTimers(t timers) {
	t.phase, t.wave = c.Dep.Phase, c.Dep.Wave
	if c.timers = t; c.decider.timers == nil {
		c.decider.timers = map[string]timers{}
	}
	c.decider.timers[c.Dep.ID] = t
}

// timersOf returns the deployment's entry, unless it has taken a step since.
func timersOf(d *starling.Deployment, all map[string]timers) timers {
	if t := all[d.ID]; t.phase == d.Phase && t.wave == d.Wave {
		return t
	}
	return timers{}
}

func (c *Deciding) awaitsHooks() bool { return raftfsm.HooksAwaited(c.Dep) || c.catchUpAwaited() != "" }

// machinesDone reports whether the hooks have ended, and the machines that are due have settled.
func (c *Deciding) machinesDone() bool {
	return c.sum().settled() && c.sum().manned() && !c.awaitsHooks()
}

// stepSettled reports whether the step may bake and be judged.
func (c *Deciding) stepSettled() bool { return c.machinesDone() && c.wave().ready() }

// lastStep reports whether the goal selects all machines, and no step follows.
func (c *Deciding) lastStep() bool {
	_, more := c.Dep.NextStep()
	return !more && (c.goal == nil || c.goal.Cutoff == starling.CutoffAll)
}

// bakeTime is how long the step bakes. In a small fleet a wave may add no machine, and then has baked already.
func (c *Deciding) bakeTime() time.Duration {
	if repeatsWave(c.Dep, &c.wave().counts) {
		return 0
	}
	return c.Dep.Spec.Deploy.Strategy.Bake.D()
}

// observeRollout advances the bake, the analyses and the progress deadline.
func (c *Deciding) observeRollout() {
	t, settled, clock := c.sum(), c.stepSettled(), timers{retrialEnds: c.retrialEnd()}
	if mark, marked := c.decider.Baked[c.Dep.ID]; settled {
		if !marked || mark.wave != c.Dep.Wave {
			mark = bake{c.Dep.Wave, c.Obs.Now}
			c.decider.Baked[c.Dep.ID] = mark
		}
		left := c.bakeTime() - c.Obs.since(mark.since)
		clock.bakeEnds, clock.baked = c.Obs.Now.Add(left).Round(time.Second), left <= 0 && !c.Obs.Now.Before(clock.retrialEnds)
	} else {
		delete(c.decider.Baked, c.Dep.ID)
	}
	c.setTimers(clock)
	complete := settled && !c.awaitsStragglers()
	over := complete && (c.lastStep() || clock.baked)
	if c.found.harm = c.crashesInRollout(t); c.found.harm.reason == "" {
		c.found.harm = cmp.Or(c.analyseTraffic(complete, over), c.measure(complete, over))
	}
	c.found.vacant, c.found.stuck = c.vacant(t), c.stuck(t, c.awaitsHooks() || complete || blame.OnlyStarting(t.counts, t.stability))
}

// endStep begins the next wave. After the last, it begins the hooks that follow the machines, and then succeeds.
func (c *Deciding) endStep() {
	t := c.sum()
	switch next, more := c.Dep.NextStep(); {
	case !c.lastStep():
		if !more { // the regions of the steps to come are gone: the last rise is left
			next.Index = c.Dep.Wave
		}
		windows := c.windows(t.counts, c.bakeTime())
		c.propose(raftfsm.TypeWave, raftfsm.Wave{ID: c.Dep.ID, Wave: next.Index, Healthy: c.wave().counts.Healthy, Windows: windows})
	case raftfsm.HooksToCome(c.Dep):
		c.propose(raftfsm.TypeHookBegin, raftfsm.HookBegin{ID: c.Dep.ID})
	default:
		c.advance(starling.PhaseSucceeded, *t)
	}
}

// progress is how far the awaited machines of a deployment ever were in a step, and since
// when they have not come further. Numbers that fall and rise again are no progress.
type progress struct {
	phase   starling.Phase
	wave    int
	settled int   // in a roll-out
	staged  int   // while some are not
	bytes   int64 // received by machines, while some are not staged
	chunks  int   // of regions that the gate did not wait for
	since   time.Time
}

// further reports whether any number of p is above that of a, and returns the greater ones.
func (p progress) further(a progress) (progress, bool) {
	more := a.settled > p.settled || a.staged > p.staged || a.bytes > p.bytes || a.chunks > p.chunks
	p.settled, p.staged = max(p.settled, a.settled), max(p.staged, a.staged)
	p.bytes, p.chunks = max(p.bytes, a.bytes), max(p.chunks, a.chunks)
	return p, more
}

// stuck reports whether for the strategy's progress deadline no awaited machine has come
// further. idle: none is awaited, as during a bake, a hook or a freeze. Then, and during a pause, the clock stands still.
func (c *Deciding) stuck(t *tally, idle bool) bool {
	limit := c.Dep.Spec.Deploy.Strategy.ProgressDeadline.D()
	if limit == 0 {
		return false
	}
	now := progress{phase: c.Dep.Phase, wave: c.Dep.Wave, chunks: t.chunks, since: c.Obs.Now}
	if c.Dep.Phase == starling.PhaseRollingOut {
		now.settled = t.counts.Healthy + t.counts.Failed + t.counts.Leaving.Stopped + t.counts.Leaving.Failed
	}
	if t.counts.Staged+t.counts.Failed < t.counts.Target {
		now.staged, now.bytes = t.counts.Staged+t.counts.Failed, t.bytes.CacheOut+t.bytes.Peer+t.bytes.Local
	}
	best, seen := c.decider.advanced[c.Dep.ID]
	more := false
	if seen && best.phase == now.phase && best.wave == now.wave {
		best, more = best.further(now)
	} else {
		best, more = now, true
	}
	if more || idle || c.Dep.Paused {
		best.since = c.Obs.Now
	}
	c.decider.advanced[c.Dep.ID] = best
	return c.Obs.since(best.since) >= limit
}
