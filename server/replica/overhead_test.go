package server

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestOnlyWindowsThatMachinesSatThroughAreNoOverhead(t *testing.T) {
	for name, c := range map[string]struct {
		waves  []string
		takes  time.Duration
		wantMS int64
	}{
		"one wave":                {[]string{"100%"}, 4 * second, 3000},
		"two waves and a bake":    {[]string{"50%", "100%"}, 4 * second, 8000},
		"a wave without machines": {[]string{"0.01%", "100%"}, 4 * second, 5000},
		"healthy before its end":  {[]string{"100%"}, second, 0},
	} {
		t.Run(name, func(t *testing.T) {
			b := oneRegion(t, 20)
			term := toStaging(t, b, func(a *starling.App) {
				a.Deploy.Health = &starling.Health{TCP: "127.0.0.1:80"} // healthy after 3 s
				a.Deploy.Strategy.Waves, a.Deploy.Strategy.Bake = c.waves, starling.Duration(2*second)
				a.SetDefaults()
			})
			all := names(machineNodes("us", 20))
			b.report(term, "web", starling.MachineStaged, all...)
			b.look(term)
			for wave := range c.waves {
				over := func() bool { d := b.deployment("d1"); return d.Wave > wave || d.Phase.Terminal() }
				g, _ := b.fsm.View().Goal("web")
				b.run(term, c.takes, second, over)
				for _, m := range all {
					if g.Cutoff.Selects(m, "d1") {
						b.report(term, "web", starling.MachineHealthy, m)
					}
				}
				b.run(term, 5*second, second/10, over)
			}
			d := b.deployment("d1")
			if o := d.Overhead(); o == nil || o.WindowsMS != c.wantMS || o.OverheadMS != d.Timings.TotalMS-c.wantMS {
				t.Errorf("%+v of %+v, want windows of %d ms", o, d.Timings, c.wantMS)
			}
		})
	}
}

func TestALargeRegionIsCountedAtOnceWhenItsLastCellIsThrough(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const size, cells = 700, 3
	f := newFleet(t, size, size*cells)
	say := func(cell int, state starling.MachineState) int {
		var members []int
		for i := range size {
			members = append(members, cell*size+i)
		}
		f.say(members[0], state, members...)
		c, _ := f.counts()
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
