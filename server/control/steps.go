package control

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/rollout/blame"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// staging goes on once every live target holds the artifact or has failed to get it.
func (c *Deciding) staging() {
	t := c.tally()
	if c.stopForBroken(t) {
		return
	}
	done := t.current && t.manned() && t.counts.Staged+t.counts.Failed >= t.counts.Target
	to := starling.PhaseRollingOut
	if c.Dep.Spec.Deploy.Strategy.Approval {
		to = starling.PhaseAwaitingApproval
	}
	switch {
	case c.Dep.Paused:
		c.checkpoint(t)
	case t.tooManyFailed():
		c.end(starling.PhaseFailed, t.failedEnding(), t)
	case c.vacant(&t):
		c.finishCounts(c.vacantReason(), t)
	case done && c.takesAll() > 0:
		c.finishCounts(TakesAllText(c.takesAll())+": use `starling deploy --stop-all` if that is intended", t)
	case c.stuck(&t, done):
		c.finishCounts(c.stuckReason(), t)
	case done && (to == starling.PhaseAwaitingApproval || c.frozen() == ""):
		c.advance(to, t)
	default:
		c.checkpoint(t)
	}
}

// rollingOut begins the next step, or ends, once the machines that are due have settled
// and, between steps, have stayed so for the bake time.
func (c *Deciding) rollingOut() {
	t := c.tally()
	c.lostHooks()
	if c.stopForBroken(t) {
		return
	}
	hooks := raftfsm.HooksAwaited(c.Dep) || c.catchUpAwaited() != ""
	wave, retrial := c.fillWave(&t), c.inRetrial()
	settled, baked := t.settled() && t.manned() && !hooks && wave.ready(), false
	mark, marked := c.decider.Baked[c.Dep.ID]
	if !settled {
		delete(c.decider.Baked, c.Dep.ID)
	} else {
		if !marked || mark.wave != c.Dep.Wave {
			mark = bake{c.Dep.Wave, c.Obs.Now}
			c.decider.Baked[c.Dep.ID] = mark
		}
		baked = !retrial && c.Obs.since(mark.since) >= c.Dep.Spec.Deploy.Strategy.Bake.D()
	}
	next, more := c.Dep.NextStep()
	last := !more && (c.goal == nil || c.goal.Cutoff == starling.CutoffAll)
	if !more { // the regions of the steps to come are gone: the last rise is left
		next.Index = c.Dep.Wave
	}
	// The next group of regions waits for those of this one that still lack the artifact.
	early := more && next.Group != c.Dep.Step().Group && t.behind > 0
	complete := settled && !early && (!last || t.stragglers == 0)
	over := complete && (last || baked)
	failure := c.crashesInRollout(&t)
	if failure == (ending{}) {
		failure = cmp.Or(c.analyseTraffic(complete, over), c.measure(complete, over))
	}
	switch {
	case c.Dep.Paused && failure != (ending{}): // a pause holds the next wave, not the revert
		c.end(starling.PhaseFailed, failure, t)
	case c.Dep.Paused, c.rollbackUndecided(&t):
		c.checkpoint(t)
	case t.tooManyFailed(), t.current && wave.allFailed():
		c.end(starling.PhaseFailed, t.failedEnding(), t)
	case c.vacant(&t):
		c.finishCounts(c.vacantReason(), t)
	case settled && last && t.counts.Healthy == 0 && t.counts.Target > 0: // max_failed lets all of them fail
		c.end(starling.PhaseFailed, t.failedEnding(), t)
	case failure != (ending{}):
		c.end(starling.PhaseFailed, failure, t)
	case c.stuck(&t, hooks || complete || blame.OnlyStarting(t.counts, t.stability)):
		c.finishCounts(c.stuckReason(), t)
	case len(c.Dep.OpenMetrics()) > 0:
		c.checkpoint(t)
	case settled && last && t.stragglers == 0 && raftfsm.HooksToCome(c.Dep):
		c.propose(raftfsm.TypeHookBegin, raftfsm.HookBegin{ID: c.Dep.ID})
	case settled && last && t.stragglers == 0:
		c.advance(starling.PhaseSucceeded, t)
	case settled && !last && baked && !early && c.frozen() == "":
		c.propose(raftfsm.TypeWave, raftfsm.Wave{ID: c.Dep.ID, Wave: next.Index, Healthy: wave.counts.Healthy, Windows: c.windows(t.counts.Healthy, c.Dep.Spec.Deploy.Strategy.Bake.D())})
	default:
		c.checkpoint(t)
	}
}

// rollbackPatience is how long a failing automatic rollback waits for the machines that are still trying it.
const rollbackPatience = time.Minute

// rollbackUndecided reports whether an automatic rollback fails on some machines, and may yet work on others. If it ended now,
// those would return to the rejected release.
func (c *Deciding) rollbackUndecided(t *tally) bool {
	trying := t.counts.Failed > 0 && t.counts.Healthy == 0 && !t.settled()
	return trying && c.Dep.IsAutomaticRollback() && c.Obs.since(c.Dep.WaveAt) < rollbackPatience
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
// further. idle: none is awaited, as during a bake, a hook or a freeze; then the clock stands still.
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
	if more || idle {
		best.since = c.Obs.Now
	}
	c.decider.advanced[c.Dep.ID] = best
	return c.Obs.since(best.since) >= limit
}

func (c *Deciding) stuckReason() string {
	limit := c.Dep.Spec.Deploy.Strategy.ProgressDeadline
	return fmt.Sprintf("no machine made progress for %s (progress_deadline) in phase %s: %s",
		Brief(limit.D()), c.Dep.Phase, strings.Join(c.missing(), "; "))
}
