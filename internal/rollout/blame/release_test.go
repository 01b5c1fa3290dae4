package blame

import (
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestWhichAilingMachinesCount(t *testing.T) {
	type samples = []starling.FailureSample
	var (
		crashed  = starling.FailureSample{Node: "crashed", Reason: "exit status 1"}
		broken   = starling.FailureSample{Node: "broken", Fault: starling.FaultDiskFull}
		busy     = starling.FailureSample{Node: "busy", Cause: starling.CauseCheckTimeout}
		starting = starling.FailureSample{Node: "starting", Cause: starling.CauseStarting}
	)
	other := starling.RegionReport{Counts: starling.Counts{Samples: samples{starting}}, Ailing: &starling.Ailing{Machines: 3, Samples: samples{crashed}}}
	for name, c := range map[string]struct {
		samples           samples
		warmingUp, counts bool
	}{
		"only broken machines":      {samples{broken}, false, false},
		"one crashed as well":       {samples{broken, crashed}, false, true},
		"no samples":                {nil, true, true},
		"busy while warming up":     {samples{busy, starting}, true, false},
		"busy later":                {samples{busy}, false, true},
		"crashed while warming up":  {samples{busy, crashed}, true, true},
		"starting while warming up": {samples{starting}, true, true},
	} {
		region := starling.RegionReport{Ailing: &starling.Ailing{Machines: 2, Samples: c.samples}, Stability: starling.Stability{Excused: 1}}
		e, listed := Release{WarmingUp: c.warmingUp}.Evidence(other, region)
		if want := 3 + oneIf(c.counts); e.Unhealthy != want {
			t.Errorf("%s: %d unhealthy, want %d", name, e.Unhealthy, want)
		}
		if listed[0] != crashed || !slices.Contains(listed, starting) {
			t.Errorf("%s: a machine that is starting must be listed after the others: %+v", name, listed)
		}
	}
}

func TestFailuresOfBrokenMachinesAfterTheRollout(t *testing.T) {
	for _, c := range []struct {
		auto, afterStart bool
		failed           int
	}{{true, true, 0}, {false, false, 0}, {false, true, 1}} {
		e, _ := Release{Auto: c.auto, Succeeded: true, Followed: true}.Evidence(starling.RegionReport{
			Counts: starling.Counts{Target: 4, Failed: 1}, Faults: []group{{AfterStart: c.afterStart, Failed: 1}},
		})
		if e.Failed != c.failed || e.Tried != 3+c.failed {
			t.Errorf("%+v: %+v", c, e)
		}
	}
}

func TestFilledDisksCountOnlyInAWatchWithAuto(t *testing.T) {
	report := starling.RegionReport{Counts: starling.Counts{Target: 2, Due: 2}, Stability: starling.Stability{Filled: 2}}
	for release, want := range map[Release]Verdict{{Auto: true, Succeeded: true}: FillsDisks, {Auto: true}: Acceptable, {Succeeded: true}: Acceptable} {
		e, _ := release.Evidence(report)
		if got, _ := e.Judge(starling.Allowance{Auto: release.Auto}); got != want {
			t.Errorf("%+v: verdict %d, want %d", release, got, want)
		}
	}
}

func TestWhenAMachineReportsOnTheReleaseBeforeItsGoal(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(*app)
		reports bool
	}{
		"it waits for its turn":   {func(*app) {}, true},
		"its turn has come":       {func(a *app) { a.Due = true }, false},
		"it has missed a release": {func(a *app) { a.Goal = release(4) }, false},
	} {
		a := newApp(healthy(release(2)))
		a.Goal, a.Due = release(3), false
		c.change(a)
		a.wait(time.Minute)
		for _, r := range []starling.MachineReport{{Ailing: true, Previous: true}, {Ailing: true}, {Previous: true}} {
			if a.Qualify(&r); r.Stability.Earlier.Unhealthy != oneIf(c.reports && r.Ailing && r.Previous) {
				t.Errorf("%s: %+v", name, r)
			}
		}
		disk(starling.FaultDiskFull)(a)
		var r starling.MachineReport
		if a.Qualify(&r); r.Stability.Filled != oneIf(c.reports) || r.Stability.Starting != 0 {
			t.Errorf("%s, on a full disk: %+v", name, r.Stability)
		}
	}
}
