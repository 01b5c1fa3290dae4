package control

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/rollout/blame"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control/bounds"
)

// tally is the merged word of the regions on one deployment.
type tally struct {
	dep       *starling.Deployment
	counts    starling.Counts
	bytes     starling.Bytes
	stability starling.Stability
	// known: at least one region has reported on this generation. all: every region
	// that takes part has. current: those whose machines are awaited have, about the goal's
	// present revision.
	known, all, current bool
	// stragglers are regions that answer but do not hold the artifact yet, where the
	// gate let others go ahead. The deployment succeeds only with them. behind are those of
	// them whose turn has come: the next group waits for them.
	stragglers, behind int
	chunks             int // that stragglers hold
	silent             int // regions that neither hold the artifact nor answer, under gate each or quorum
	// skipped: the deployment goes on without an unreachable region. pending: a reachable one has not reported.
	skipped, pending bool
	lagging          bool // a reachable region has yet to report on the current wave
	fleet            int  // with skipped: the last known number of machines in all regions
}

// sum is tally, computed once.
func (c *Deciding) sum() *tally {
	if c.summed == nil {
		c.summed = new(c.tally())
	}
	return c.summed
}

// tally merges the reports of the regions that take part: all of them under gate
// all_regions, else those committed as placed.
func (c *Deciding) tally() tally {
	t := tally{dep: c.Dep, known: false, all: true, current: c.goal != nil}
	t.counts = starling.Counts{}
	t.bytes = starling.Bytes{Artifact: c.Dep.Bytes.Artifact, New: c.Dep.Bytes.New}
	everyone, group := c.countsUnplaced(), c.Dep.Step().Group
	t.skipped = slices.ContainsFunc(c.Dep.Regions, c.skips) || len(c.Dep.SkippedRegions) > 0 && (c.Dep.Order != "" || c.Dep.RollbackOf != "")
	if t.skipped {
		t.fleet = c.lastKnownFleet()
	}
	for _, p := range c.countedRegions() {
		r, ok := c.report(p.Name)
		if ok {
			t.known = true
			t.bytes = t.bytes.Add(r.Bytes)
		}
		if !everyone && !p.Placed {
			if ok && c.Obs.since(r.At) < bounds.RegionSeenWithin {
				t.stragglers++
				t.chunks += r.Placing.ChunksDone
				if c.Dep.Spec.Deploy.Strategy.GroupOf(p.Name) <= group {
					t.behind++
				}
			} else if !ok && c.Dep.Spec.Deploy.Targets == starling.StoppedTargets && c.expectsReport(p.Name) {
				t.stragglers++ // otherwise a stop could succeed before a distant region has heard of it
			} else {
				t.silent++
			}
			continue
		}
		if !ok {
			t.all, t.pending = false, t.pending || !c.unreachable(p.Name)
			t.current = t.current && !c.awaits(p.Name)
			continue
		}
		t.counts, t.stability = t.counts.Add(r.Counts), t.stability.Add(r.Stability)
		if c.goal != nil && r.Revision != c.goal.Revision && c.awaits(p.Name) {
			t.current, t.lagging = false, t.lagging || c.Obs.since(r.At) < bounds.RegionSeenWithin
		}
	}
	if !t.known && !t.skipped { // nothing better than the last checkpoint
		t.counts = c.Dep.Machines
	}
	t.counts.Distrusted = starling.KeepAccused(t.counts.Distrusted, c.Dep.Machines.Distrusted)
	t.bytes = t.bytes.Max(c.Dep.Bytes) // sums do not fall when a reporter lost its memory
	return t
}

// countsUnplaced reports whether the machines of a region count before it holds the artifact.
func (c *Deciding) countsUnplaced() bool { return takesAll(c.Dep) || rollingBack(c.Dep) }

// lastKnownFleet returns the most machines that the deployment, or those that it restores or replaces, have counted.
func (c *Deciding) lastKnownFleet() int {
	n := c.Dep.Machines.Target + c.Dep.Machines.Leaving.Target + c.Dep.Machines.Broken
	ids := []string{cmp.Or(c.Dep.RollbackOf, c.Dep.Repeats)}
	if c.Dep.Rollback != nil {
		ids = append(ids, c.Dep.Rollback.From.Deployment)
	}
	for _, id := range ids {
		if d, ok := c.View.Deployment(id); ok {
			n = max(n, d.Machines.Target)
		}
	}
	return n
}

// awaits reports whether a region's machines must settle before the next step: in a
// roll-out only those of groups whose turn has come.
func (c *Deciding) awaits(region string) bool {
	if c.Dep.ExactWaves && c.goal != nil && c.goal.Stage.AtLeast(starling.StageActivate) && c.Dep.Spec.Deploy.Strategy.GroupOf(region) <= c.Dep.Step().Group {
		return true // even if the wave has no machine there
	}
	return c.Dep.Phase != starling.PhaseRollingOut || c.goal == nil || c.goal.In(region).Cutoff > 0
}

// settled reports whether every awaited machine is healthy, has stopped what it is to stop, or
// has failed.
func (t *tally) settled() bool { return t.current && blame.Settled(t.counts, t.stability) }

// staged reports whether every live target holds the artifact or has failed to get it.
func (t *tally) staged() bool { return t.current && t.counts.Staged+t.counts.Failed >= t.counts.Target }

// complete reports whether the counts include every reachable machine whose turn has come.
func (t *tally) complete() bool { return !t.pending && !t.lagging }

func takesAll(dep *starling.Deployment) bool {
	g := dep.Spec.Deploy.Strategy.Gate
	return g != starling.GateEach && g != starling.GateQuorum
}

// tooManyFailed judges a share of the machines once every reachable region has spoken: it means
// nothing before. A number of machines, none among them, is judged at once.
func (t *tally) tooManyFailed() bool {
	failed, all := t.failed()
	if !t.known || failed == 0 {
		return false
	}
	allowed := allowanceOf(t.dep)
	if !t.all { // the last checkpoint includes the machines of unreachable regions
		all = max(all, t.dep.Machines.Target+t.dep.Machines.Leaving.Target)
	}
	e, _ := blame.Release{}.Evidence(starling.RegionReport{Counts: t.counts, Stability: t.stability})
	e.Targets, e.Tried, e.Failed = max(all, t.fleet), e.Tried+t.counts.Leaving.Due, e.Failed+t.counts.Leaving.Failed
	e.Crashed, e.Recent.Crashes = 0, 0           // see crashesInRollout
	if t.dep.Phase != starling.PhaseRollingOut { // all machines stage at once
		e.Tried = e.Targets
	}
	verdict, _ := e.Judge(allowed)
	early := allowed.Auto && !t.complete() || allowed.Share > 0 && t.pending
	return verdict == blame.Failing && !early
}

func allowanceOf(d *starling.Deployment) starling.Allowance {
	allowed, err := starling.ParseAllowance(d.Spec.Deploy.Strategy.MaxFailed)
	if err != nil { // validated at submission
		return starling.Allowance{}
	}
	return allowed
}

// failed counts the machines that failed, by whatever they were to do, and all that have to do with
// the deployment.
func (t *tally) failed() (failed, all int) {
	n := &t.counts
	return n.Failed + n.Leaving.Failed, n.Target + n.Leaving.Target + n.Broken
}

func CountMachines(n int) string {
	if n == 1 {
		return "1 machine"
	}
	return fmt.Sprintf("%d machines", n)
}

// Brief writes a duration without its zero parts: 30m, not 30m0s.
func Brief(d time.Duration) string {
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}
