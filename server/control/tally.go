package control

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/rollout/blame"
	"github.com/starlingdeploy/starling/pkg/starling"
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

// tally merges the reports of the regions that take part: all of them under gate
// all_regions, else those committed as placed.
func (c *Deciding) tally() tally {
	t := tally{dep: c.Dep, known: false, all: true, current: c.goal != nil}
	t.counts = starling.Counts{}
	t.bytes = starling.Bytes{Artifact: c.Dep.Bytes.Artifact, New: c.Dep.Bytes.New}
	everyone, group := takesAll(c.Dep) || rollingBack(c.Dep), c.Dep.Step().Group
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
			if ok && c.Obs.since(r.At) < RegionSeenWithin {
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
			t.current, t.lagging = false, t.lagging || c.Obs.since(r.At) < RegionSeenWithin
		}
	}
	if !t.known && !t.skipped { // nothing better than the last checkpoint
		t.counts = c.Dep.Machines
	}
	t.counts.Distrusted = starling.KeepAccused(t.counts.Distrusted, c.Dep.Machines.Distrusted)
	t.bytes = t.bytes.Max(c.Dep.Bytes) // sums do not fall when a reporter lost its memory
	return t
}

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

// deadlineReason says in which phase the deadline passed and what was missing.
func (c *Deciding) deadlineReason() string {
	span := c.Dep.Spec.Deploy.Deadline
	if span == 0 {
		span = starling.Duration(c.Dep.Deadline.Sub(c.Dep.CreatedAt))
	}
	what := strings.Join(c.missing(), "; ")
	if c.Dep.Paused {
		what = "paused; " + what
	}
	return fmt.Sprintf("deadline of %s passed in phase %s: %s", Brief(span.D()), c.Dep.Phase, strings.TrimSuffix(what, "; "))
}

// missing lists what the present phase was waiting for.
func (c *Deciding) missing() []string {
	if c.Dep.Order == starling.OrderCatchUp {
		return c.catchUpWaits()
	}
	if region := c.catchUpAwaited(); region != "" && c.Dep.Phase == starling.PhaseRollingOut {
		return []string{"region " + region + " has yet to finish a hook that it missed"}
	}
	switch c.Dep.Phase {
	case starling.PhaseQueued:
		switch o := c.View.AheadOf(c.Dep); {
		case o == nil:
		case o.IsBuild():
			return []string{fmt.Sprintf("build %s of the same app goes first", o.ID)}
		case o.Phase != starling.PhaseQueued:
			return []string{fmt.Sprintf("deployment %s of the same app was %s", o.ID, o.Phase)}
		default:
			return []string{fmt.Sprintf("deployment %s of the same app goes first", o.ID)}
		}
		if c.Dep.Artifact.IsZero() && c.Obs.Workers == 0 {
			return []string{"no worker was available to build it"}
		}
		if why := c.noBuilder(); why != "" {
			return []string{why}
		}
		if broken := c.brokenBuilders(); len(broken) > 0 {
			return []string{"no worker could take it: " + Named(broken, "")}
		}
		if c.Dep.Spec.Deploy.Provenance.NamesSigners() {
			return []string{"no worker of deploy.provenance.signers had a free slot"}
		}
		return []string{"no worker had a free slot"}
	case starling.PhaseBuilding:
		return []string{fmt.Sprintf("attempt %d was running on worker %s", c.Dep.Attempt, c.Dep.Worker)}
	case starling.PhaseAwaitingApproval:
		out := []string{cmp.Or(c.Dep.MissingApprovals(), "nobody approved it")}
		if s := c.frozen(); s != "" {
			out = append(out, s)
		}
		return out
	case starling.PhaseReplicating:
		if waiting := c.memberUpgrades().Waiting; waiting != "" && c.Dep.GateOpen() {
			return []string{waiting}
		}
		return c.perRegion(c.missingChunks)
	default:
		if text := c.excessText(); text != "" {
			return []string{text}
		}
		return slices.Concat(c.missingHooks(), c.nobody(), c.perRegion(c.missingMachines))
	}
}

func (c *Deciding) perRegion(missing func(p starling.Placing, r Report) string) []string {
	var out []string
	for _, p := range c.countedRegions() {
		r, ok := c.report(p.Name)
		switch {
		case !ok && c.Dep.Phase == starling.PhaseReplicating && p.Placed:
		case !c.awaits(p.Name):
		case !ok:
			out = append(out, p.Name+" has not reported")
		default:
			s := missing(p, r)
			if s != "" && c.Obs.Now.Sub(r.At) >= RegionSeenWithin {
				s += fmt.Sprintf(" (last heard %s ago)", Brief(c.Obs.Now.Sub(r.At).Truncate(time.Second)))
			}
			if s != "" {
				out = append(out, s)
			}
		}
	}
	out = append(out, c.missingMetrics()...)
	if _, more := c.Dep.NextStep(); len(out) == 0 && c.Dep.Phase == starling.PhaseRollingOut && more {
		out = append(out, cmp.Or(c.missingEvidence(), c.Dep.StepText()+" was baking"))
	}
	if s := c.frozen(); s != "" {
		out = append(out, s)
	}
	return out
}

func (c *Deciding) missingChunks(p starling.Placing, r Report) string {
	if p.Placed || r.Placing.Placed {
		return ""
	}
	return fmt.Sprintf("%d of %d chunks placed in %s", r.Placing.ChunksDone, r.Placing.ChunksTotal, p.Name)
}

func (c *Deciding) missingMachines(p starling.Placing, r Report) string {
	n := r.Counts
	failed := ""
	if n.Failed > 0 {
		failed = fmt.Sprintf(", %d failed", n.Failed)
	}
	if a := r.Ailing; a != nil {
		failed += fmt.Sprintf(", %d no longer healthy", a.Machines)
		if len(a.Samples) > 0 {
			failed += fmt.Sprintf(" (%s: %s)", a.Samples[0].Node, strings.Join(strings.Fields(a.Samples[0].ReasonWithin(300)), " "))
		}
	}
	switch {
	case c.Dep.Phase == starling.PhaseStaging && n.Staged+n.Failed < n.Target:
		return fmt.Sprintf("%d of %s staged in %s%s", n.Staged, CountMachines(n.Target), p.Name, failed)
	case c.Dep.Phase == starling.PhaseRollingOut && n.Healthy+n.Failed < n.Due:
		return fmt.Sprintf("%d of %s of wave %d healthy in %s%s", n.Healthy, CountMachines(n.Due), c.Dep.Step().Wave+1, p.Name, failed)
	case c.Dep.Phase == starling.PhaseRollingOut && n.Leaving.Stopped+n.Leaving.Failed < n.Leaving.Due:
		return fmt.Sprintf("stopped on %d of %s in %s that it no longer targets", n.Leaving.Stopped, CountMachines(n.Leaving.Due), p.Name)
	case c.goal != nil && r.Revision != c.goal.Revision:
		return fmt.Sprintf("%s has not reported on the current wave", p.Name)
	}
	return ""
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
