package swarmsim

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
)

func TestReplicationLimits(t *testing.T) {
	t.Parallel()
	const chunks, ms = 2000, time.Millisecond
	for _, c := range []struct {
		name         string
		regions      int
		path         Path
		uplink, slow int64
		mbit, copies float64 // the rate that the limit allows; the most copies out of the home
	}{
		{name: "link", regions: 2, path: Path{160 * ms, 0.001, 300 * mbit}, mbit: 285, copies: 1},
		// 256 connections with 16.8 packets of 1,400 bytes in flight each.
		{name: "loss", regions: 2, path: Path{300 * ms, 0.01, 1000 * mbit}, mbit: 161, copies: 1},
		{name: "uplink", regions: 5, path: Path{160 * ms, 0.001, 300 * mbit}, uplink: 200 * mbit, mbit: 190, copies: 1.5},
		{name: "slow path", regions: 3, path: Path{160 * ms, 0, 300 * mbit}, slow: 10 * mbit, mbit: 295, copies: 1.5},
	} {
		t.Run(c.name, func(t *testing.T) {
			res, err := Replication{
				Regions: c.regions, Caches: 1, Chunks: slices.Repeat([]int{1e6}, chunks), HomeRate: c.uplink,
				Path: func(from, to int) Path {
					p := c.path
					if c.slow > 0 && from == 0 && to == c.regions-1 {
						p.Rate = c.slow
					}
					return p
				},
			}.Run(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			for region := 1; region < c.regions; region++ {
				got := chunks * 8 / slices.Max(res.Arrivals[region]).Seconds()
				if got > c.mbit || got < 0.85*c.mbit || res.Received[region] != chunks*1e6 {
					t.Errorf("region %d: %d bytes at %.0f Mbit/s, want one copy at nearly %.0f", region, res.Received[region], got, c.mbit)
				}
			}
			if copies := float64(res.Sent[0]) / (chunks * 1e6); copies < 1 || copies > c.copies {
				t.Errorf("%.2f copies left the home, want 1 to %.1f", copies, c.copies)
			}
		})
	}
}

func TestFleetIsLimitedByCPUAndUplink(t *testing.T) {
	testenv.Integration(t)
	t.Parallel()
	for name, limit := range map[string]func(*Fleet){ // each to 50 Mbit/s
		"CPU":    func(f *Fleet) { f.CPUPerGB, f.Cores = 320, 2 },
		"uplink": func(f *Fleet) { f.HomeRate = 50 * mbit },
	} {
		f := smallFleet()
		f.Cells, f.CellMachines = 1, 8
		limit(&f)
		r := runFleet(t, f)
		if least := span(r.Bytes, 50*mbit); r.Bound < least || r.Last < least || r.Last > least*3/2 {
			t.Errorf("%s: took %s with a bound of %s, want a little over %s", name, r.Last, r.Bound, least)
		}
	}
}

func TestSlowestRegionMatchesTheFullRun(t *testing.T) {
	testenv.Integration(t)
	t.Parallel()
	f := smallFleet()
	f.Regions, f.Cells, f.CellMachines = 3, 1, 8
	want := slices.MaxFunc(runFleet(t, f).Regions, func(a, b RegionResult) int { return cmp.Compare(a.Placed, b.Placed) })
	f.SlowestRegion = true
	if got := runFleet(t, f); got.Machines != 8 || !slices.Equal(got.Regions, []RegionResult{want}) {
		t.Errorf("got %+v, want only %+v", got, want)
	}
}
