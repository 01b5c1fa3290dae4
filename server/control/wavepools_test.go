package control

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func TestEstimatedPoolsHaveEvenlySpacedRanks(t *testing.T) {
	const half = starling.CutoffAll / 2
	for name, c := range map[string]struct {
		counts         starling.Counts
		cutoff         starling.Cutoff
		leaving        bool
		live, selected int
		next           []starling.Cutoff
	}{
		"targets":              {counts: starling.Counts{Target: 5, Due: 2}, cutoff: half, live: 5, selected: 2, next: []starling.Cutoff{625_000, 750_000, 875_000}},
		"only leavers":         {counts: starling.Counts{Leaving: starling.Leaving{Target: 2, Due: 1}}, cutoff: half, leaving: true, live: 2, selected: 1, next: []starling.Cutoff{750_000}},
		"all are selected":     {counts: starling.Counts{Target: 5}, cutoff: starling.CutoffAll, live: 5, selected: 5},
		"too many are due":     {counts: starling.Counts{Target: 1, Due: 2}, live: 1, selected: 1},
		"too many leavers are": {counts: starling.Counts{Leaving: starling.Leaving{Target: 1, Due: 2}}, leaving: true, live: 1, selected: 1},
	} {
		p := estimatePool(&c.counts, c.cutoff)
		sameRanks := slices.EqualFunc(p.Next, c.next, func(r starling.Rank, at starling.Cutoff) bool { return r == at.Limit() })
		if !p.ByCutoff || p.Leaving != c.leaving || p.Live != c.live || p.Selected != c.selected || !sameRanks {
			t.Errorf("%s: %+v", name, p)
		}
	}
}

func TestWideningTakesOnlyWhatPoolsOffer(t *testing.T) {
	ranks := func(r ...starling.Rank) []starling.Rank { return r }
	for name, c := range map[string]struct {
		pools wavePools
		add   int
		want  string // cutoffs and rank limits
	}{
		"by cutoff":        {wavePools{{region: "us", ByCutoff: true, Live: 1, Next: ranks(starling.Cutoff(7).Limit())}}, 1, "map[us:8] map[]"},
		"leavers":          {wavePools{{region: "us", Leaving: true, Live: 1, Next: ranks(3)}}, 1, "map[] map[us:4]"},
		"too few samples":  {wavePools{{region: "eu", Live: 5}, {region: "us", Live: 5, Next: ranks(3)}}, 2, "map[] map[us/:4]"},
		"too few machines": {wavePools{{region: "us", Live: 2, Selected: 1, Next: ranks(3, 5, 7)}}, 3, "map[] map[us/:4]"},
		"a region without a machine goes first": {wavePools{
			{region: "us", Zone: "a", Live: 2, Selected: 2}, {region: "us", Zone: "b", Live: 1, Next: ranks(1)}, {region: "eu", Live: 1, Next: ranks(3)},
		}, 1, "map[] map[eu/:4]"},
		"ranks decide among regions with machines": {wavePools{
			{region: "us", Live: 4, Selected: 2, Next: ranks(1)}, {region: "eu", Live: 2, Selected: 1, Next: ranks(3)},
		}, 1, "map[] map[us/:2]"},
	} {
		w := raftfsm.Widen{Cutoffs: map[string]starling.Cutoff{}, RankLimits: map[string]starling.Rank{}}
		if c.pools.widen(&w, c.add); fmt.Sprint(w.Cutoffs, w.RankLimits) != c.want {
			t.Errorf("%s: %v %v, want %s", name, w.Cutoffs, w.RankLimits, c.want)
		}
	}
}

func TestACanaryWaveHasAMachineForEachProcess(t *testing.T) {
	w := newWorld(t, 2)
	id := w.rollOutWeb(withCanaryBake(time.Minute), func(a *starling.App) {
		a.Deploy.Run, a.Deploy.Processes = nil, map[string]starling.Process{
			"web": {Run: []string{"web"}, Targets: "name == east-1"}, "worker": {Run: []string{"worker"}, Targets: "name == east-2"},
		}
	})
	if n := w.leader.Live(w.view(), w.deployment(id), w.Now).Machines; n.Healthy != 2 || w.deployment(id).Wave != 0 {
		t.Errorf("%+v", n)
	}
}

func TestOnlyPoolsOfProcessesAreFilledOneByOne(t *testing.T) {
	strategy := &starling.Strategy{Waves: []string{"1", "100%"}}
	pools := wavePools{{Live: 2}, {Processes: "web", Live: 2}, {Processes: "worker", Live: 2}, {Processes: "cron", Live: 3, Selected: 2}}
	wantEqual(t, "added", pools.addForEachProcess(strategy, 0), 2)
}
