package cells

import (
	"maps"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control/bounds"
)

// NextSample returns the position after this one at which WavePool.Next has a rank. The first is 1.
func NextSample(position int) int { return position + max(1, position/16) }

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

// WavePools describes the region's live machines while a goal selects only some of them.
func (b *Board) WavePools(g *starling.Goal, counts *starling.Counts, now time.Time) []starling.WavePool {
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
	if len(pools) > bounds.MaxWavePools {
		pools = b.buildPools(g, false, now)
	}
	b.pools[g.App] = poolCache{in, pools}
	return pools
}

// followsRankLimits reports whether all machines would apply Goal.RankLimits as the leader does.
func (b *Board) followsRankLimits(g *starling.Goal) bool {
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

func (b *Board) buildPools(g *starling.Goal, byZone bool, now time.Time) []starling.WavePool {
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
		p.Next = SampleRanks(p.Next)
		out = append(out, p)
	}
	return out
}

// SampleRanks sorts ranks and returns those that WavePool.Next holds.
func SampleRanks(ranks []starling.Rank) (samples []starling.Rank) {
	slices.Sort(ranks)
	for at := 1; at <= len(ranks); at = NextSample(at) {
		samples = append(samples, ranks[at-1])
	}
	return samples
}
