package blame

import (
	"testing"
	"time"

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

func TestWhichMachinesCount(t *testing.T) {
	s := starling.Stability{Excused: 4, NotRunning: 5, Inconclusive: 2, Crashed: 6, Recent: crashes(7, 60), Previous: crashes(8, 900)}
	evidence := func(succeeded bool, targets, failed, broken, ailing int) Evidence {
		e, _ := Release{Succeeded: succeeded}.Evidence(starling.RegionReport{
			Counts: starling.Counts{Target: targets, Staged: 90, Due: 50, Healthy: 30, Failed: failed, Broken: broken},
			Ailing: &starling.Ailing{Machines: ailing}, Stability: s,
		})
		e.Targets = 100
		return e
	}
	for name, c := range map[string]struct {
		got                      Evidence
		tried, failed, unhealthy int
	}{
		"inconclusive failures are excused":   {evidence(false, 4, 9, 3, 15), 48, 7, 11},
		"unless there are too many":           {evidence(false, 3, 9, 3, 15), 50, 9, 11},
		"failed switches after a rollout":     {evidence(true, 100, 9, 3, 15), 45, 4, 11},
		"more broken than excused machines":   {evidence(true, 100, 9, 5, 15), 45, 4, 10},
		"more are excused than have problems": {evidence(true, 100, 4, 0, 3), 45, 0, 0},
	} {
		want := Evidence{Targets: 100, Tried: c.tried, Failed: c.failed, Unhealthy: c.unhealthy, Crashed: 6, Recent: s.Recent, Previous: s.Previous}
		if c.got != want {
			t.Errorf("%s: got %+v, want %+v", name, c.got, want)
		}
	}
}

func TestFixedAllowance(t *testing.T) {
	for _, c := range []struct {
		failed, unhealthy, crashed int
		want                       Verdict
		machines                   int
	}{
		{0, 0, 0, Acceptable, 0},
		{5, 0, 5, Acceptable, 0},
		{2, 3, 5, Acceptable, 0},
		{2, 4, 1, Unhealthy, 6},
		{0, 6, 0, Unhealthy, 6},
		{6, 9, 1, Failing, 6},
		{1, 9, 6, Failing, 6},
	} {
		e := Evidence{Targets: 100, Tried: 20, Failed: c.failed, Unhealthy: c.unhealthy, Crashed: c.crashed}
		for _, allowed := range []starling.Allowance{{Machines: 5}, {Machines: -1, Share: 0.05}} {
			if got, machines := e.Judge(allowed); got != c.want || machines != c.machines {
				t.Errorf("%+v with %+v: verdict %d on %d machines", c, allowed, got, machines)
			}
		}
	}
}

func TestUnhealthyVerdictNamesTheCrashedMachinesIfTheyAreMore(t *testing.T) {
	e := Evidence{Targets: 10, Tried: 10, Unhealthy: 1, Crashed: 3, Recent: crashes(3, 300), Previous: crashes(3, 300)}
	if got, machines := e.Judge(starling.Allowance{Auto: true}); got != Unhealthy || machines != 3 {
		t.Errorf("verdict %d on %d machines", got, machines)
	}
}

func TestWatchGivesUnhealthyMachinesTenSeconds(t *testing.T) {
	var w Watch
	now := time.Unix(1e9, 0)
	for i, c := range []struct {
		after   time.Duration
		verdict Verdict
		reverts bool
	}{
		{0, Unhealthy, false},
		{10*time.Second - 1, Unhealthy, false},
		{1, Unhealthy, true},
		{time.Second, Acceptable, false},
		{time.Minute, Unhealthy, false},
		{time.Minute, Acceptable, false},
		{0, Failing, true},
	} {
		now = now.Add(c.after)
		if got := w.Reverts(c.verdict, now, now.Sub); got != c.reverts {
			t.Errorf("verdict %d: reverts: %t", i, got)
		}
	}
}

func TestWhomAWaveAwaits(t *testing.T) {
	for _, c := range []struct {
		due, healthy, interrupted, starting int
		settled, onlyStarting               bool
	}{
		{20, 20, 0, 0, true, false},
		{20, 19, 0, 0, false, false},
		{20, 19, 1, 0, true, false},
		{20, 19, 1, 1, true, true},
		{20, 18, 1, 1, false, false},
		{20, 18, 2, 1, false, false},
		{20, 18, 2, 2, false, true},
		{21, 19, 2, 0, true, false},
	} {
		n, s := starling.Counts{Target: 100, Due: c.due, Healthy: c.healthy}, starling.Stability{Interrupted: c.interrupted, Starting: c.starting}
		if settled, only := Settled(n, s), OnlyStarting(n, s); settled != c.settled || only != c.onlyStarting {
			t.Errorf("%+v: settled: %t, only starting: %t", c, settled, only)
		}
	}
}
