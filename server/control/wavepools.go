package control

import (
	"cmp"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/cells"
)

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
		for i, at := 0, 1; i < len(p.Next) && at <= p.added; i, at = i+1, cells.NextSample(at) {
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
	for at := 1; at <= rest; at = cells.NextSample(at) {
		p.Next = append(p.Next, cutoff.Limit()+gap*starling.Rank(at))
	}
	return p
}
