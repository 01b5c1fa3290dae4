package control

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// waveStatus is what the regions of the current step report about its wave.
type waveStatus struct {
	counts           starling.Counts
	targets, leavers wavePools // only with ExactWaves
	suspected        int       // selected targets that may be dead
	brokenTargets    int       // that are left behind
	outdated         bool      // a region has yet to report on the goal's revision
	// addTargets and addLeavers are the machines that the wave lacks.
	addTargets, addLeavers int
	// unproven is true if the step has targets, but none is known to be healthy on the release.
	unproven bool
}

// ready reports whether the wave may bake and pass once its machines have settled.
func (w *waveStatus) ready() bool {
	return !w.outdated && !w.unproven && w.addTargets+w.addLeavers == 0
}

// repeatsWave reports whether d's step, whose counts are n, has only the machines that were healthy when the previous one passed.
func repeatsWave(d *starling.Deployment, n *starling.Counts) bool {
	return d.Step().Wave > 0 && n.Leaving.Due == 0 && slices.ContainsFunc(d.PassedWaves, func(p starling.PassedWave) bool {
		return p.Wave == d.Wave-1 && n.Due <= p.Healthy
	})
}

// allFailed reports whether no machine is left that could prove the release.
func (w *waveStatus) allFailed() bool {
	return w.unproven && !w.outdated && w.counts.Target > 0 && w.counts.Failed >= w.counts.Target
}

// waveStatus evaluates the current step. The last one is always ready: it selects every machine, and rollingOut
// decides whether they suffice.
func (c *Deciding) waveStatus() (w waveStatus) {
	if c.Dep.Phase != starling.PhaseRollingOut || c.goal == nil || !c.goal.Stage.AtLeast(starling.StageActivate) || c.goal.Cutoff == starling.CutoffAll {
		return w
	}
	step, strategy := c.Dep.Step(), &c.Dep.Spec.Deploy.Strategy
	for _, p := range c.countedRegions() {
		switch r, ok := c.report(p.Name); {
		case strategy.GroupOf(p.Name) != step.Group:
		case p.Placed || takesAll(c.Dep):
			c.addRegion(&w, p.Name)
		case !c.Dep.ExactWaves || !c.answers(p.Name): // the gate lets the deployment go on without it
		case ok:
			w.counts.Absent += r.Counts.Target // they cannot switch until the region has the artifact
		default:
			w.counts.Absent++ // it may have targets
		}
	}
	n := &w.counts
	// Without ExactWaves nothing can fill a wave whose cutoff selects no machine.
	unfillable := !c.Dep.ExactWaves && n.Target > n.Due && !c.belowReach()
	w.unproven = n.Target+n.Absent+w.brokenTargets > 0 && n.Healthy <= w.suspected && !unfillable
	w.addTargets, w.addLeavers = max(w.targets.shortfall(strategy, step.Wave), w.targets.addForEachProcess(strategy, step.Wave)), w.leavers.shortfall(strategy, step.Wave)
	if live, selected := w.targets.totals(); w.addTargets == 0 && n.Healthy == 0 && n.Settled() && n.Failed >= selected {
		w.addTargets = min(selected, live-selected) // all have failed: double the wave, until max_failed ends it
	}
	return w
}

// belowReach reports whether the goal selects less than the step's cutoffs. That is so after a region
// without ExactWaves has taken over a wave that was sized by rank.
func (c *Deciding) belowReach() bool {
	all, ahead, err := c.Dep.Spec.Deploy.Strategy.Reach(c.Dep.Wave, false)
	return err != nil || slices.ContainsFunc(c.Dep.Regions, func(p starling.Placing) bool {
		return c.goal.In(p.Name).Cutoff < max(all, ahead[p.Name])
	})
}

func (c *Deciding) addRegion(w *waveStatus, region string) {
	r, ok := c.workingReport(region)
	full, _ := c.fullReport(region)
	w.brokenTargets += full.Counts.Target - r.Counts.Target
	switch {
	case !c.Dep.ExactWaves:
		if ok {
			w.counts = w.counts.Add(r.Counts)
		}
	case !c.answers(region):
		w.counts.Absent += r.Counts.Target
	case !ok || r.Revision != c.goal.Revision:
		w.outdated = true
	default:
		w.counts = w.counts.Add(r.Counts)
		if len(r.Pools) == 0 {
			r.Pools = []starling.WavePool{estimatePool(&r.Counts, c.goal.In(region).Cutoff)}
			w.outdated = w.outdated || r.Pools[0].Live > 0 && c.goal.Holds(region) // a held region counts no machine as due
		} else if r.Counts.Broken > 0 {
			w.discount(r.Pools, &full.Counts, &r.Counts)
		}
		for _, p := range r.Pools {
			if p.Leaving {
				w.leavers = append(w.leavers, regionPool{WavePool: p, region: region})
			} else {
				w.targets = append(w.targets, regionPool{WavePool: p, region: region})
				w.suspected += p.Suspected
			}
		}
	}
}

// discount takes the machines that a region leaves behind out of the wave's totals, so that working ones replace them.
// Pools do not name their machines, so it adds pools of negative size, from which nothing can be selected.
func (w *waveStatus) discount(pools []starling.WavePool, all, working *starling.Counts) {
	w.targets = append(w.targets, regionPool{Live: working.Target - all.Target, Selected: working.Due - all.Due})
	if slices.ContainsFunc(pools, func(p starling.WavePool) bool { return p.Leaving }) {
		was, is := all.Leaving, working.Leaving
		w.leavers = append(w.leavers, regionPool{Live: is.Target - was.Target, Selected: is.Due - was.Due})
	}
}

// wave is waveStatus, computed once.
func (c *Deciding) wave() *waveStatus {
	if c.waved == nil {
		c.waved = new(c.waveStatus())
	}
	return c.waved
}

// fillWave proposes the machines that the current wave lacks, at its start and after some have disappeared.
func (c *Deciding) fillWave() {
	w := c.wave()
	if w.outdated || w.addTargets+w.addLeavers == 0 || c.Dep.Paused || c.sum().tooManyFailed() || c.metricFailed() {
		return
	}
	cmd := raftfsm.Widen{ID: c.Dep.ID, Revision: c.goal.Revision, Cutoffs: map[string]starling.Cutoff{}, RankLimits: map[string]starling.Rank{}}
	w.targets.widen(&cmd, w.addTargets)
	w.leavers.widen(&cmd, w.addLeavers)
	if len(cmd.Cutoffs)+len(cmd.RankLimits) > 0 {
		c.propose(raftfsm.TypeWiden, cmd)
	}
}

// metricFailed reports whether a metric has failed the current step.
func (c *Deciding) metricFailed() bool {
	for _, name := range c.Dep.OpenMetrics() {
		if v, _ := c.Dep.Verdict(name); v.State == starling.VerdictFailed {
			return true
		}
	}
	return false
}
