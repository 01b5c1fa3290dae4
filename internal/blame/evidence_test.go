package blame

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestAuto(t *testing.T) {
	const hour, day = 3600, 86400
	for name, c := range map[string]struct {
		targets, tried, failed, unhealthy, crashed int
		crashes, before, age                       int64
		want                                       Verdict
	}{
		"no machines":                      {},
		"a crash on the only machine":      {1, 1, 0, 0, 1, 1, 0, 10, Failing},
		"as often as before on that":       {1, 1, 0, 0, 1, 2, 30, hour, Acceptable},
		"far more often on that":           {1, 1, 0, 0, 1, 3, 1, hour, Failing},
		"a crash on one of three":          {3, 3, 0, 0, 1, 1, 0, 10, Acceptable},
		"two on one of three":              {3, 3, 0, 0, 1, 2, 0, 10, Failing},
		"one of three is unhealthy":        {3, 3, 0, 1, 0, 0, 0, day, Unhealthy},
		"a crash loop on one of ten":       {10, 10, 0, 0, 1, 3, 10, day, Failing},
		"a crash loop on one of a hundred": {100, 100, 0, 0, 1, 50, 0, day, Acceptable},
		"one crash each on a tenth":        {100, 100, 0, 0, 10, 10, 0, 10, Failing},
		"the canary fails":                 {10_000, 1, 1, 0, 0, 0, 0, 0, Failing},
		"the usual problems of a fleet":    {10_000, 10_000, 2, 1, 20, 20, 10_000, day, Acceptable},
		"one percent of it crashes":        {10_000, 10_000, 0, 0, 100, 100, 10_000, day, Failing},
		"one percent of it fails":          {10_000, 10_000, 100, 0, 0, 0, 10_000, day, Failing},
	} {
		e := Evidence{
			Targets: c.targets, Tried: c.tried, Failed: c.failed, Unhealthy: c.unhealthy, Crashed: c.crashed,
			Recent:   starling.CrashRate{Crashes: c.crashes, Seconds: 120 * int64(c.tried)},
			Previous: starling.CrashRate{Crashes: c.before, Seconds: c.age * int64(c.tried)},
		}
		if got, _ := e.Judge(starling.Allowance{Auto: true}); got != c.want {
			t.Errorf("%s: verdict %d, want %d", name, got, c.want)
		}
	}
}
