package control

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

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

const (
	// Above exactUpToMachines, a wave may be short by waveSlackPercent. One log entry then fills it,
	// and machines that come and go cause no further entries.
	exactUpToMachines = 1000
	waveSlackPercent  = 8
	maxAddedPerWiden  = 1 << 17 // bounds the work of one decision
)

// regionPool is a pool with the number of machines that the home adds from it.
type regionPool struct {
	starling.WavePool
	region string
	added  int
}

// wavePools are the pools from which one wave is filled.
type wavePools []regionPool

func (pools wavePools) totals() (live, selected int) {
	for _, p := range pools {
		live, selected = live+p.Live, selected+p.Selected
	}
	return live, selected
}

// shortfall returns how many machines must be added to a wave.
func (pools wavePools) shortfall(s *starling.Strategy, wave int) int {
	live, selected := pools.totals()
	size := s.WaveSize(wave, live)
	if live > exactUpToMachines && size-selected <= size*waveSlackPercent/100 {
		return 0
	}
	return max(0, size-selected)
}

// addForEachProcess makes the wave as large among the machines of each set of processes as if there were no others. Otherwise a
// canary of one worker machine would vouch for the web servers. It returns the number of machines that it adds.
func (pools wavePools) addForEachProcess(s *starling.Strategy, wave int) (added int) {
	slices.SortStableFunc(pools, func(p, q regionPool) int { return cmp.Compare(p.Processes, q.Processes) })
	for len(pools) > 0 {
		n := slices.IndexFunc(pools, func(p regionPool) bool { return p.Processes != pools[0].Processes })
		if n < 0 {
			n = len(pools)
		}
		if same := pools[:n]; same[0].Processes != "" {
			short := same.shortfall(s, wave)
			same.apportion(short)
			added += short
		}
		pools = pools[n:]
	}
	return added
}

// apportion distributes n machines by Adams's method: each goes to the pool with the lowest selected share.
// So every region, and then every zone, gets one before any gets a second. Ranks break ties.
func (pools wavePools) apportion(n int) {
	covered := map[string]int{} // 1 for a region that has a machine
	for _, p := range pools {
		covered[p.region] |= min(p.Selected, 1)
	}
	before := func(p, q *regionPool) bool {
		if c := cmp.Compare(int64(p.Selected+p.added)*int64(q.Live), int64(q.Selected+q.added)*int64(p.Live)); c != 0 {
			return c < 0
		}
		return cmp.Or(cmp.Compare(covered[p.region], covered[q.region]), cmp.Compare(p.Next[0], q.Next[0])) < 0
	}
	for range min(n, maxAddedPerWiden) {
		var best *regionPool
		for i := range pools {
			if p := &pools[i]; len(p.Next) > 0 && p.Selected+p.added < p.Live && (best == nil || before(p, best)) {
				best = p
			}
		}
		if best == nil {
			return
		}
		best.added++
		covered[best.region] = 1
	}
}

// widen records in w the limits that add n machines. Where a rank was not sampled it adds
// fewer, and the rest follows after the next report.
func (pools wavePools) widen(w *raftfsm.Widen, n int) {
	for _, p := range pools {
		n -= p.added
	}
	pools.apportion(n)
	for _, p := range pools {
		for i, at := 0, 1; i < len(p.Next) && at <= p.added; i, at = i+1, nextSample(at) {
			if p.ByCutoff {
				w.Cutoffs[p.region] = p.Next[i].Cutoff()
			} else {
				w.RankLimits[starling.PoolKey(p.region, p.Zone, p.Processes, p.Leaving)] = p.Next[i] + 1
			}
		}
	}
}

// estimatePool stands in for the pools of a region that reports none, as before its first wave.
// It assumes evenly spaced ranks, so the wave may get more machines than its size.
func estimatePool(n *starling.Counts, cutoff starling.Cutoff) starling.WavePool {
	p := starling.WavePool{ByCutoff: true, Live: n.Target, Selected: min(n.Due, n.Target)}
	if n.Target == 0 {
		p.Leaving, p.Live, p.Selected = true, n.Leaving.Target, min(n.Leaving.Due, n.Leaving.Target)
	}
	if cutoff == starling.CutoffAll {
		p.Selected = p.Live
	}
	rest := p.Live - p.Selected
	gap := (starling.CutoffAll - cutoff).Limit() / starling.Rank(rest+1)
	for at := 1; at <= rest; at = nextSample(at) {
		p.Next = append(p.Next, cutoff.Limit()+gap*starling.Rank(at))
	}
	return p
}

// Bounds of a region's wave pools.
const (
	maxWavePools   = 32  // a region with more zones is one pool
	maxRankSamples = 256 // enough for millions of machines
)

// nextSample returns the position after this one at which WavePool.Next has a rank. The first is 1.
func nextSample(position int) int { return position + max(1, position/16) }

// poolCache holds a goal's pools. Computing them hashes the name of every target.
type poolCache struct {
	inputs poolInputs
	pools  []starling.WavePool
}

// poolInputs changes whenever the pools may have.
type poolInputs struct {
	generation                 starling.Generation
	revision, roster, liveness uint64
	counted                    int // falls when a grace period ends
	byZone                     bool
}

// wavePools describes the region's live machines while a goal selects only some of them.
func (b *CellBoard) wavePools(g *starling.Goal, counts *starling.Counts, now time.Time) []starling.WavePool {
	if len(g.Deploy.Strategy.Waves) < 2 || !g.Stage.AtLeast(starling.StageActivate) || g.Cutoff == starling.CutoffAll {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	in := poolInputs{
		generation: g.Generation, revision: g.Revision, roster: b.roster, liveness: b.liveness, counted: counts.Target + counts.Leaving.Target,
		byZone: b.followsRankLimits(g),
	}
	if cached := b.pools[g.App]; cached.inputs == in {
		return cached.pools
	}
	pools := b.buildPools(g, in.byZone, now)
	if len(pools) > maxWavePools {
		pools = b.buildPools(g, false, now)
	}
	b.pools[g.App] = poolCache{in, pools}
	return pools
}

// followsRankLimits reports whether all machines would apply Goal.RankLimits as the leader does.
func (b *CellBoard) followsRankLimits(g *starling.Goal) bool {
	// A machine does not receive the zone that its join token assigns.
	assigned := func(m *starling.Machine) bool { return m != nil && slices.Contains(m.Granted, "zone") }
	for _, c := range b.cells {
		for _, e := range c.accepted {
			if a := e.on(g); a != nil && a.Zoneless && slices.ContainsFunc(c.machines, assigned) {
				return false
			}
		}
	}
	return true
}

func (b *CellBoard) buildPools(g *starling.Goal, byZone bool, now time.Time) []starling.WavePool {
	sel, err := starling.StoredSelector(g.Deploy.Placement())
	if err != nil { // validated at submission
		return nil
	}
	former, grace := g.FormerTargets(), suspectGrace(g)
	pools := map[string]starling.WavePool{}
	for _, c := range b.cells {
		for slot, m := range c.selectedBy(g, sel) {
			seen := c.alive.Has(slot)
			if !seen && !now.Before(c.awaitedUntil(slot)) && !now.Before(c.lostAt[slot].Add(grace)) {
				continue
			}
			leaving, zone, processes := !c.targets(m, sel), "", ""
			if leaving && !c.targets(m, former) {
				continue
			}
			if byZone && !leaving {
				zone, processes = m.Zone, g.Deploy.ProcessSet(new(c.node(m)))
			}
			key := starling.PoolKey(b.region, zone, processes, leaving)
			p := pools[key]
			p.Zone, p.Processes, p.Leaving, p.ByCutoff = zone, processes, leaving, !byZone
			p.Live++
			if rank := starling.RankOf(m.Name, g.Deployment); rank < g.Cutoff.Limit() || byZone && rank < g.RankLimits[key] {
				p.Selected++
				if !seen {
					p.Suspected++
				}
			} else {
				p.Next = append(p.Next, rank)
			}
			pools[key] = p
		}
	}
	if !byZone && len(pools) > 1 { // one cutoff cannot size both: leaving machines follow the targets
		delete(pools, starling.PoolKey(b.region, "", "", true))
	}
	var out []starling.WavePool
	for _, key := range slices.Sorted(maps.Keys(pools)) {
		p := pools[key]
		p.Next = sampleRanks(p.Next)
		out = append(out, p)
	}
	return out
}

// sampleRanks sorts ranks and returns those that WavePool.Next holds.
func sampleRanks(ranks []starling.Rank) (samples []starling.Rank) {
	slices.Sort(ranks)
	for at := 1; at <= len(ranks); at = nextSample(at) {
		samples = append(samples, ranks[at-1])
	}
	return samples
}

// checkPools validates the pools in another region's report.
func checkPools(pools []starling.WavePool) error {
	invalid := func(p starling.WavePool) bool {
		countsNest := slices.IsSorted([]int{0, p.Suspected, p.Selected, p.Live, math.MaxInt32})
		ranksFit := len(p.Next) == 0 || len(p.Next) <= maxRankSamples && slices.IsSorted(p.Next) && slices.Max(p.Next) < starling.CutoffAll.Limit()
		return !countsNest || !ranksFit || len(p.Zone) > raftfsm.MaxMachineWordBytes || len(p.Processes) > starling.MaxSelectorBytes
	}
	if len(pools) > maxWavePools || slices.ContainsFunc(pools, invalid) {
		return starling.Invalidf("reports.pools", "must be at most %d pools, with consistent counts and ascending ranks", maxWavePools)
	}
	return nil
}
