package replica_test

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestOnlyWindowsThatMachinesSatThroughAreNoOverhead(t *testing.T) {
	for name, c := range map[string]struct {
		waves  []string
		takes  time.Duration
		wantMS int64
	}{
		"one wave":                {[]string{"100%"}, 4 * time.Second, 3000},
		"two waves and a bake":    {[]string{"50%", "100%"}, 4 * time.Second, 8000},
		"a wave without machines": {[]string{"0.01%", "100%"}, 4 * time.Second, 5000},
		"healthy before its end":  {[]string{"100%"}, time.Second, 0},
	} {
		t.Run(name, func(t *testing.T) {
			b := servertest.OneRegion(t, 20)
			term := servertest.ToStaging(t, b, func(a *starling.App) {
				a.Deploy.Health = &starling.Health{TCP: "127.0.0.1:80"} // healthy after 3 s
				a.Deploy.Strategy.Waves, a.Deploy.Strategy.Bake = c.waves, starling.Duration(2*time.Second)
				a.SetDefaults()
			})
			all := servertest.Names(servertest.MachineNodes("us", 20))
			b.Report(term, "web", starling.MachineStaged, all...)
			b.Look(term)
			for wave := range c.waves {
				over := func() bool { d := b.Deployment("d1"); return d.Wave > wave || d.Phase.Terminal() }
				g, _ := b.FSM.View().Goal("web")
				b.Run(term, c.takes, time.Second, over)
				for _, m := range all {
					if g.Cutoff.Selects(m, "d1") {
						b.Report(term, "web", starling.MachineHealthy, m)
					}
				}
				b.Run(term, 5*time.Second, time.Second/10, over)
			}
			d := b.Deployment("d1")
			if o := d.Overhead(); o == nil || o.WindowsMS != c.wantMS || o.OverheadMS != d.Timings.TotalMS-c.wantMS {
				t.Errorf("%+v of %+v, want windows of %d ms", o, d.Timings, c.wantMS)
			}
		})
	}
}

func TestMachinesThatTakeTurnsEachSitThroughTheirWindow(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*starling.DeploySpec)
		takes  time.Duration
		wantMS int64
	}{
		"a quarter at a time, without a check": {func(*starling.DeploySpec) {}, 6 * time.Second, 4000},
		"sooner than that allows":              {func(*starling.DeploySpec) {}, 2 * time.Second, 2000},
		"a smaller last turn":                  {func(d *starling.DeploySpec) { d.Strategy.MaxUnavailable = "8" }, 6 * time.Second, 3000},
		"all at once":                          {func(d *starling.DeploySpec) { d.Strategy.MaxUnavailable = "100%" }, 6 * time.Second, 1000},
		"releases that overlap": {func(d *starling.DeploySpec) {
			d.Health = &starling.Health{HTTP: "http://127.0.0.1:$PORT/", HealthyAfter: starling.Duration(2 * time.Second)}
		}, 9 * time.Second, 2000},
	} {
		t.Run(name, func(t *testing.T) {
			b := servertest.OneRegion(t, 20)
			term := servertest.ToStaging(t, b, func(a *starling.App) {
				a.Deploy.Run, a.Deploy.Strategy.Waves, a.Deploy.Strategy.MaxUnavailable = []string{"./web"}, []string{"100%"}, "25%"
				c.change(&a.Deploy)
				a.SetDefaults()
			})
			all := servertest.Names(servertest.MachineNodes("us", 20))
			for _, id := range []string{"d1", "d2"} {
				over := func() bool { return b.Deployment(id).Phase.Terminal() }
				if id == "d2" {
					second := b.Artifact("v2")
					b.Submit(id, "web", second)
					b.Look(term)
					b.Place(term, second)
					b.Run(term, 5*time.Second, time.Second/10, func() bool { return b.Deployment(id).Phase == starling.PhaseStaging })
				}
				b.Report(term, "web", starling.MachineStaged, all...)
				b.Look(term)
				b.Run(term, c.takes, time.Second, over)
				b.Report(term, "web", starling.MachineHealthy, all...)
				b.Run(term, 5*time.Second, time.Second/10, over)
			}
			if first := b.Deployment("d1").Overhead(); first == nil || first.WindowsMS > 2000 {
				t.Errorf("a first release stops nothing, so it has one window: %+v", first)
			}
			if o := b.Deployment("d2").Overhead(); o == nil || o.WindowsMS != c.wantMS {
				t.Errorf("%+v, want windows of %d ms", o, c.wantMS)
			}
		})
	}
}

func TestALargeRegionIsCountedAtOnceWhenItsLastCellIsThrough(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const size, cells = 700, 3
	f := servertest.NewCellFleet(t, size, size*cells)
	say := func(cell int, state starling.MachineState) int {
		var members []int
		for i := range size {
			members = append(members, cell*size+i)
		}
		f.Say(members[0], state, members...)
		c, _ := f.Counts()
		return c.Staged
	}
	for cell := range cells {
		say(cell, starling.MachineFetching)
	}
	for cell, want := range []int{0, 0, size * cells} { // the clock stands still
		if got := say(cell, starling.MachineStaged); got != want {
			t.Errorf("after cell %d: %d staged, want %d", cell, got, want)
		}
	}
}
