package control

import (
	"fmt"
	"slices"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/control/bounds"
	"github.com/starlingdeploy/starling/server/control/cells"
)

// fillFromRanks widens a wave until it is full, and returns its size and the log entries that took.
func fillFromRanks(t *testing.T, zones [][]starling.Rank, s *starling.Strategy) (size, entries int) {
	w := raftfsm.Widen{RankLimits: map[string]starling.Rank{}}
	for ; ; entries++ {
		var pools wavePools
		for i, ranks := range zones {
			p := regionPool{region: fmt.Sprint("r", i/3), Zone: fmt.Sprint(i), Live: len(ranks)}
			p.Selected, _ = slices.BinarySearch(ranks, w.RankLimits[starling.PoolKey(p.region, p.Zone, p.Processes, false)])
			p.Next = cells.SampleRanks(ranks[p.Selected:])
			if err := bounds.CheckPools([]starling.WavePool{p.WavePool}); err != nil {
				t.Fatal(err)
			}
			pools = append(pools, p)
		}
		missing := pools.shortfall(s, 0)
		if _, size = pools.totals(); missing == 0 || entries > 10 {
			return size, entries
		}
		pools.widen(&w, missing)
	}
}

func TestWaveSizeAndLogEntries(t *testing.T) {
	for _, n := range []int{1, 2, 3, 10, 100, 333, 999, 1000, 1001, 100_000} {
		for _, zoneCount := range []int{1, 3, 30} {
			zones := make([][]starling.Rank, zoneCount)
			for i := range n {
				zones[i%zoneCount] = append(zones[i%zoneCount], starling.RankOf(fmt.Sprint("m", i), "d1"))
			}
			for _, ranks := range zones {
				slices.Sort(ranks)
			}
			for _, percent := range []int{1, 7, 10, 55, 99} {
				want := (percent*n + 99) / 100
				least, maxEntries := want, 3
				if n > 1000 {
					least, maxEntries = want-want/10, 1
				}
				size, entries := fillFromRanks(t, zones, &starling.Strategy{Waves: []string{fmt.Sprint(percent, "%")}})
				if size < least || size > want || entries > maxEntries {
					t.Errorf("%d%% of %d in %d zones: %d machines after %d entries, want %d", percent, n, zoneCount, size, entries, want)
				}
			}
		}
	}
}

func TestInvalidWavePoolsAreRefused(t *testing.T) {
	for _, p := range []starling.WavePool{
		{Live: -1}, {Live: 1, Selected: 2}, {Live: 1, Suspected: 1},
		{Live: 2, Next: []starling.Rank{2, 1}}, {Live: 1, Next: []starling.Rank{starling.CutoffAll.Limit()}},
	} {
		if bounds.CheckReport(&starling.RegionReport{Pools: []starling.WavePool{p}}) == nil {
			t.Errorf("accepted %+v", p)
		}
	}
}

func TestEmptyWaveBelowItsCutoffDoesNotPass(t *testing.T) {
	d := &starling.Deployment{App: "web", Phase: starling.PhaseRollingOut, Regions: []starling.Placing{{Name: "us", Placed: true}}}
	d.Spec.Deploy.Strategy.Waves = []string{"50%", "100%"}
	report := Report{Counts: starling.Counts{Target: 2}}
	obs := &Observations{Reports: map[string]map[string]Report{"web": {"us": report}}}
	for cutoff, want := range map[starling.Cutoff]bool{0: false, starling.CutoffAll / 2: true} {
		c := Deciding{Dep: d, Obs: obs, goal: &starling.Goal{Stage: starling.StageActivate, Cutoff: cutoff}}
		if w := c.waveStatus(); w.ready() != want {
			t.Errorf("cutoff %d: ready is %v", cutoff, w.ready())
		}
	}
}

func TestAWaveIsAsLargeForEachProcessAsIfItWereAlone(t *testing.T) {
	pool := func(zone, processes string, live int) regionPool {
		p := regionPool{region: "us", Zone: zone, Processes: processes, Live: live}
		for i := range live {
			p.Next = append(p.Next, starling.Rank(i))
		}
		return p
	}
	for wave, want := range map[string]string{"1": "map[us#web/a:1 us#worker/a:1]", "20%": "map[us#web/a:2 us#web/b:2 us#worker/a:1]"} {
		pools, s := wavePools{pool("a", "web", 10), pool("a", "worker", 1), pool("b", "web", 10)}, &starling.Strategy{Waves: []string{wave}}
		w := raftfsm.Widen{RankLimits: map[string]starling.Rank{}}
		if pools.widen(&w, max(pools.shortfall(s, 0), pools.addForEachProcess(s, 0))); fmt.Sprint(w.RankLimits) != want {
			t.Errorf("wave %s selects %v, want %s", wave, w.RankLimits, want)
		}
	}
}
