package cells

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// waveGoal is in the first of two waves, and selects no machine yet.
func waveGoal() *starling.Goal {
	g := activeGoal("web", 1)
	g.Cutoff, g.Deploy.Strategy.Waves = 0, []string{"1", "100%"}
	return g
}

func ranksOf(names ...string) (ranks []starling.Rank) {
	for _, name := range names {
		ranks = append(ranks, starling.RankOf(name, ""))
	}
	slices.Sort(ranks)
	return ranks
}

func (l *leader) pools(g *starling.Goal) []starling.WavePool {
	return l.board.WavePools(g, new(l.board.CountForDeployment(g, l.Now).Counts), l.Now)
}

func TestWavePools(t *testing.T) {
	type pools = []starling.WavePool
	a, b := starling.WavePool{Zone: "a", Live: 2, Next: ranksOf("a0", "a1")}, starling.WavePool{Zone: "b", Live: 1, Next: ranksOf("b0")}
	limitA := func(g *starling.Goal) { g.RankLimits = map[string]starling.Rank{"east/a": a.Next[1]} }
	leaveB := func(g *starling.Goal) { g.Deploy.Targets, g.Former = "zone == a", []string{"zone == b"} }
	for name, c := range map[string]struct {
		change func(*starling.Goal)
		// With both, a1 does not know the zone that its token has assigned.
		zoneless, granted bool
		want              pools
	}{
		"each zone has a pool":     {change: func(*starling.Goal) {}, want: pools{a, b}},
		"none with a single wave":  {change: func(g *starling.Goal) { g.Deploy.Strategy.Waves = []string{"100%"} }},
		"none before the rollout":  {change: func(g *starling.Goal) { g.Stage = starling.StageFetch }},
		"none in the last wave":    {change: func(g *starling.Goal) { g.Cutoff = starling.CutoffAll }},
		"none for invalid targets": {change: func(g *starling.Goal) { g.Deploy.Targets = "((" }},
		"the cutoff selects in all zones": {
			change: func(g *starling.Goal) { g.Cutoff = starling.CutoffAll - 1 }, want: pools{{Zone: "a", Live: 2, Selected: 2}, {Zone: "b", Live: 1, Selected: 1}},
		},
		"a rank limit selects lower ranks in its zone": {change: limitA, want: pools{{Zone: "a", Live: 2, Selected: 1, Next: a.Next[1:]}, b}},
		"former targets have their own pool":           {change: leaveB, want: pools{{Leaving: true, Live: 1, Next: b.Next}, a}},
		"a machine without a zone changes nothing":     {change: func(*starling.Goal) {}, zoneless: true, want: pools{a, b}},
		"nor does an assigned zone":                    {change: func(*starling.Goal) {}, granted: true, want: pools{a, b}},
		"with both, only the cutoff selects": {
			change:   func(g *starling.Goal) { g.RankLimits = map[string]starling.Rank{"east/": starling.CutoffAll.Limit()} },
			zoneless: true, granted: true, want: pools{{ByCutoff: true, Live: 3, Next: ranksOf("a0", "a1", "b0")}},
		},
		"the cutoff is sized for the targets": {change: leaveB, zoneless: true, granted: true, want: pools{{ByCutoff: true, Live: 2, Next: a.Next}}},
		"or for former targets, if there are no others": {
			change:   func(g *starling.Goal) { g.Deploy.Targets, g.Former = starling.StoppedTargets, []string{"zone == b"} },
			zoneless: true, granted: true, want: pools{{ByCutoff: true, Leaving: true, Live: 1, Next: b.Next}},
		},
	} {
		g := waveGoal()
		c.change(g)
		app := reportOn(g, starling.Counts{})
		app.Zoneless = c.zoneless
		l := newMixedRegion(t)
		if c.granted {
			l.remove("a1")
			l.enrol("a1", starling.JoinToken{Zone: "a"})
		}
		l.hear("a0 a1 a4 a5", app)
		l.hear("b0")
		equal(t, name, l.pools(g), c.want)
	}
}

func TestARegionWithMoreThan32ZonesIsOnePool(t *testing.T) {
	l, g := newLeader(t), waveGoal()
	for i := range 32 {
		l.join(fmt.Sprintf("z%dx", i))
	}
	l.wait(0)
	equal(t, "pools of 32 zones", len(l.pools(g)), 32)
	l.join("a0")
	l.wait(0)
	if got := l.pools(g); len(got) != 1 || !got[0].ByCutoff || got[0].Live != 33 || len(got[0].Next) != 32 {
		t.Errorf("pools of 33 zones: %+v", got)
	}
}

func TestLostMachinesStayInTheirPoolsFor20SecondsAndNewOnesFor30(t *testing.T) {
	l, g := newLeader(t, "a0", "a1", "a2"), waveGoal()
	g.Cutoff, g.Deploy.Targets, g.Former = starling.CutoffAll-1, "name != a2", []string{"name == a2"}
	l.hear("a0 a1 a2")
	l.join("a3")
	start := l.Now
	at := func(d time.Duration) []starling.WavePool {
		l.Now = start.Add(d)
		l.hear("a0")
		return l.pools(g)
	}
	all := []starling.WavePool{{Leaving: true, Live: 1, Selected: 1, Suspected: 1}, {Zone: "a", Live: 3, Selected: 3, Suspected: 2}}
	equal(t, "at first", at(0), all)
	equal(t, "before 20 s", at(20*time.Second-1), all)
	equal(t, "after 20 s", at(20*time.Second), []starling.WavePool{{Zone: "a", Live: 2, Selected: 2, Suspected: 1}})
	equal(t, "after 30 s", at(30*time.Second), []starling.WavePool{{Zone: "a", Live: 1, Selected: 1}})
	equal(t, "allocations without a change", testing.AllocsPerRun(10, func() { l.pools(g) }), 0)
}

func TestTheFirst32RanksAreSampledAndThenEverySixteenthPart(t *testing.T) {
	var ranks []starling.Rank
	for r := starling.Rank(54); r > 0; r-- {
		ranks = append(ranks, r)
	}
	got := SampleRanks(ranks)
	equal(t, "the first", got[:3], []starling.Rank{1, 2, 3})
	equal(t, "from the 31st", got[30:], []starling.Rank{31, 32, 34, 36, 38, 40, 42, 44, 46, 48, 51, 54})
}
