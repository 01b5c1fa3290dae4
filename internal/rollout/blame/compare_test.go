package blame

import (
	"math"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func crashes(n, seconds int64) starling.CrashRate {
	return starling.CrashRate{Crashes: n, Seconds: seconds}
}

func TestChance(t *testing.T) {
	for name, c := range map[string]struct {
		observed, previous starling.CrashRate
		want               float64
	}{
		"nothing observed":           {crashes(0, 0), crashes(0, 0), 1},
		"fewer than tolerated":       {crashes(1, 128), crashes(1, 128), 1},
		"twice the previous rate":    {crashes(2, 128), crashes(1, 128), 1},
		"three times":                {crashes(3, 128), crashes(1, 128), 8.0 / 6 * math.Exp(-2) / (1 - 2.0/4)},
		"one a day is tolerated":     {crashes(2, 86400), crashes(0, 86400), 1.0 / 2 * math.Exp(-1) / (1 - 1.0/3)},
		"no time counts as a second": {crashes(3, 1), crashes(1, 0), 8.0 / 6 * math.Exp(-2) / (1 - 2.0/4)},
	} {
		if got := chance(c.observed, c.previous); math.IsNaN(got) || math.Abs(got-c.want) > 1e-12 {
			t.Errorf("%s: got %g, want %g", name, got, c.want)
		}
	}
}

func TestThresholdsOfAuto(t *testing.T) {
	for name, c := range map[string]struct{ failing, acceptable Evidence }{
		"a tenth of the tried machines has failed": {
			Evidence{Targets: 100, Tried: 20, Failed: 2}, Evidence{Targets: 100, Tried: 21, Failed: 2},
		},
		"1% significance on all machines": {
			Evidence{Targets: 1, Tried: 1, Crashed: 1, Recent: crashes(1, 868)}, Evidence{Targets: 1, Tried: 1, Crashed: 1, Recent: crashes(1, 869)},
		},
		"0.01% significance on some": {
			Evidence{Targets: 2, Tried: 1, Crashed: 1, Recent: crashes(1, 8)}, Evidence{Targets: 2, Tried: 1, Crashed: 1, Recent: crashes(1, 9)},
		},
		"crash loops on a twentieth": {
			Evidence{Targets: 100, Tried: 40, Crashed: 2, Recent: crashes(50, 1200)}, Evidence{Targets: 100, Tried: 41, Crashed: 2, Recent: crashes(50, 1200)},
		},
		// Twice four unseen crashes in 240,000 s predict one in 30,000 s. Seven then have a chance of 0.0083%.
		"each trial counts as 30 seconds": {
			Evidence{Targets: 2000, Tried: 1000, Failed: 7, Previous: crashes(0, 240_000)},
			Evidence{Targets: 2000, Tried: 1000, Failed: 7, Previous: crashes(0, 233_000)},
		},
		"crashed and failed machines add up": {
			Evidence{Targets: 1000, Tried: 1000, Failed: 4, Crashed: 3, Recent: crashes(90, 60_000), Previous: crashes(4, 960_000)},
			Evidence{Targets: 1000, Tried: 1000, Failed: 4, Crashed: 3, Recent: crashes(90, 62_000), Previous: crashes(4, 960_000)},
		},
	} {
		for want, e := range map[Verdict]Evidence{Failing: c.failing, Acceptable: c.acceptable} {
			if got, _ := e.Judge(starling.Allowance{Auto: true}); got != want {
				t.Errorf("%s: verdict %d, want %d", name, got, want)
			}
		}
	}
}
