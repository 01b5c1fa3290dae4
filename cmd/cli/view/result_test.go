package view

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestSummaryNamesMachinesThatAreAway(t *testing.T) {
	for want, n := range map[string]starling.Counts{
		"2 of 2 healthy, 0 failed":           {Target: 2, Healthy: 2},
		"2 of 2 healthy, 0 failed, 1 absent": {Target: 2, Healthy: 2, Absent: 1},
		"1 of 2 healthy, 2 failed, 3 absent (eu/m1, us/m2 and 1 more), stopped on 4 of 5 that are no longer targets": {
			Target: 2, Healthy: 1, Failed: 1, Absent: 3, AbsentSamples: []starling.MachineName{{Node: "m1", Region: "eu"}, {Node: "m2", Region: "us"}},
			Leaving: starling.Leaving{Target: 5, Due: 5, Stopped: 4, Failed: 1},
		},
	} {
		if out := piped.Result(&starling.Deployment{Machines: n}, time.Time{}); !strings.Contains(out, "machines: "+want+"; bytes") {
			t.Errorf("%s\nwant %s", out, want)
		}
	}
}

func TestMessageOfACrashAgreesWithTheCounts(t *testing.T) {
	for want, d := range map[string]*starling.Deployment{
		"0 failed to start\n":               {Reason: "1 of 1 machine crashed or failed, more than the 0% allowed"},
		"0 failed when the rollout ended\n": {RevertedBy: "d-2"},
		"0 failed\n":                        {},
	} {
		d.Machines.Target = 1
		wantParts(t, terminal.Result(d, time.Time{}), want)
		wantParts(t, Style{}.Result(d, time.Time{}), "0 failed\n")
	}
}

func TestMessageOfAPauseSaysHowToResume(t *testing.T) {
	d := &starling.Deployment{ID: "d-1", Paused: true, Hold: &starling.Hold{Index: 7}}
	wantParts(t, terminal.Acted(d), "held until you run `starling resume d-1`")
}

func TestShortfallFailsAnUrgentCommandThatReachedNoMachine(t *testing.T) {
	const (
		broken      = "no machine confirmed d-1: 1 broken and left behind"
		absent      = "no machine confirmed d-1: `starling status web` names the absent ones"
		unreachable = "no machine confirmed d-1, because these regions are unreachable: eu, us"
	)
	regions, stopped := []string{"eu", "us"}, starling.Leaving{Target: 1, Stopped: 1}
	for name, c := range map[string]struct {
		machines    starling.Counts
		unreachable []string
		want        string
	}{
		"all broken":                  {starling.Counts{Broken: 1}, nil, broken},
		"broken or unreachable":       {starling.Counts{Broken: 1}, regions, broken},
		"broken or absent":            {starling.Counts{Broken: 1, AbsentLeaving: 1}, nil, broken},
		"all absent":                  {starling.Counts{AbsentLeaving: 1}, nil, absent},
		"all unreachable":             {starling.Counts{}, regions, unreachable},
		"absent or unreachable":       {starling.Counts{AbsentLeaving: 2}, regions, unreachable},
		"no machines":                 {},
		"one healthy beside broken":   {machines: starling.Counts{Healthy: 1, Broken: 9}},
		"one stopped beside broken":   {machines: starling.Counts{Leaving: stopped, Broken: 9}},
		"one stopped beside absent":   {machines: starling.Counts{Leaving: stopped, AbsentLeaving: 9}},
		"one healthy and one stopped": {machines: starling.Counts{Healthy: 1, Leaving: stopped}, unreachable: regions},
	} {
		for kind, d := range map[string]starling.Deployment{
			"rollback": {RollbackOf: "d-0"}, "stop": {Order: starling.OrderStop}, "start": {Order: starling.OrderStart}, "restart": {Order: starling.OrderRestart},
			"deploy": {}, "delete": {Order: starling.OrderDelete}, "catch up": {Order: starling.OrderCatchUp},
		} {
			t.Run(kind+", "+name, func(t *testing.T) {
				d.ID, d.App, d.Phase, d.Machines, d.UnreachableRegions = "d-1", "web", starling.PhaseSucceeded, c.machines, c.unreachable
				want := ""
				if slices.Contains([]string{"rollback", "stop", "start", "restart"}, kind) {
					want = c.want
				}
				wantText(t, Shortfall(&d), want)
				if text := terminal.Result(&d, noon); strings.HasSuffix(text, "  no machine confirmed it, but its goal remains in force\n") != (want != "") {
					t.Errorf("the result disagrees with the shortfall %q:\n%s", want, text)
				}
				d.Phase = starling.PhaseFailed
				wantText(t, Shortfall(&d), "")
			})
		}
	}
}

func TestShortfallFailsADeploymentThatARegionDidNotFollow(t *testing.T) {
	d := &starling.Deployment{App: "web", Phase: starling.PhaseSucceeded, Machines: starling.Counts{Healthy: 1}, HeldRegions: []string{"eu"}}
	wantText(t, Shortfall(d), "eu did not follow, because a missed region hook has not succeeded there: see `starling history web`")
	wantText(t, unreachableLine(d), "")
	d.RevertedTo = digestA
	wantLines(t, unreachableLine(d), "  not reverted in eu, where the previous release's region hook has not succeeded: fix it and run `starling app restart web`, or roll back")
}

func TestResultSaysWhatUnreachableRegionsDoWhenTheyReturn(t *testing.T) {
	const ok = starling.PhaseSucceeded
	targets := func(s string) starling.App { return starling.App{Deploy: starling.DeploySpec{Targets: s}} }
	for _, c := range []struct {
		d    starling.Deployment
		want string
	}{
		{starling.Deployment{RevertedTo: digestA, Fence: &starling.Fence{Goal: release(2)}}, "keep or go back to the previous release"},
		{starling.Deployment{Fence: &starling.Fence{Goal: release(2)}}, "stop the app"},
		{starling.Deployment{Fence: &starling.Fence{}, Order: starling.OrderDelete}, "follow the app's current goal"},
		{starling.Deployment{Phase: ok, Order: starling.OrderDelete, Spec: targets(starling.StoppedTargets)}, "delete the app"},
		{starling.Deployment{Phase: ok, Order: starling.OrderStop}, "stop the app"},
		{starling.Deployment{Phase: ok, RollbackOf: "d-0", Spec: targets(starling.StoppedTargets)}, "stop the app"},
		{starling.Deployment{Phase: ok, Order: starling.OrderStart}, "start the app"},
		{starling.Deployment{Phase: ok, Order: starling.OrderRestart}, "restart the app"},
		{starling.Deployment{Phase: ok, RollbackOf: "d-0"}, "roll back"},
		{starling.Deployment{Phase: ok}, "switch to this release"},
	} {
		c.d.UnreachableRegions, c.d.Machines.Healthy = []string{"eu"}, 1
		wantLines(t, unreachableLine(&c.d), "  unreachable regions, which "+c.want+" when they return: eu")
	}
	wantLines(t, unreachableLine(&starling.Deployment{Phase: ok, Spec: targets("region == us"), UnreachableRegions: []string{"eu", "us", "ap"}}),
		"  unreachable regions, which stop the app when they return: eu, ap",
		"  unreachable regions, which switch to this release when they return: us")
}

func TestResultOfARunningDeploymentGivesItsAge(t *testing.T) {
	d := &starling.Deployment{ID: "d-1", Phase: starling.PhaseBuilding, CreatedAt: noon, Timings: starling.Timings{TotalMS: 7}}
	wantLines(t, terminal.Result(d, noon.Add(time.Second)), "d-1 is building, submitted 1s ago")
	wantLines(t, terminal.Result(d, noon.Add(-time.Second)), "d-1 is building, submitted 0s ago")
	wantLines(t, Style{}.Result(d, noon.Add(time.Second)), "d-1 building in 1s", "  machines: 0 of 0 healthy, 0 failed")
	d.CreatedAt = time.Time{}
	wantLines(t, terminal.Result(d, noon), "d-1 is building, submitted 7ms ago")
}

func TestResultHasDetailsOnlyIfVerbose(t *testing.T) {
	d := &starling.Deployment{
		ID: "d-1", Phase: starling.PhaseFailed, Worker: "w1/2", Reason: "exit 1\nno compiler", Fence: &starling.Fence{Index: 9},
		Timings: starling.Timings{QueuedMS: 1, BuildMS: 2, ReplicateMS: 3, StageMS: 4, RolloutMS: 5, TotalMS: 15},
		Bytes:   starling.Bytes{Artifact: 1, New: 2, WAN: 3, CacheOut: 4, Peer: 5, Local: 6},
	}
	wantLines(t, terminal.Result(d, noon), "d-1 failed in 15ms", "  worker: w1", "  reason: exit 1", "    no compiler")
	wantLines(t, Style{}.Result(d, noon), "d-1 failed in 15ms", "  machines: 0 of 0 healthy, 0 failed", "  reason: exit 1", "no compiler")
	wantLines(t, Style{Terminal: true, Verbose: true}.Result(d, noon),
		"d-1 failed in 15ms: queued 1ms, build 2ms, replicate 3ms, stage 4ms, roll-out 5ms",
		"  machines: 0 of 0 became healthy on this release, 0 failed; bytes: artifact 1 B, new 2 B, between regions 3 B, from caches 4 B, between machines 5 B, reused on disk 6 B",
		"  worker: w1", "  reason: exit 1", "    no compiler", "  fenced at log index 9")
	d.BuildOnly, d.Image, d.ImageDigest = &starling.BuildOnly{}, "nginx:1@sha256:old", digestA
	wantLines(t, piped.Result(d, noon), "build d-1 failed in 15ms", "  image: nginx:1@"+digestA.String(), "  worker: w1", "  reason: exit 1", "no compiler")
}

func TestNothingIsRevertedBeforeARollout(t *testing.T) {
	d := &starling.Deployment{ID: "d-1", App: "web", Phase: starling.PhaseCancelled, RevertedTo: digestA}
	wantLines(t, piped.Revert(d, true), "  no machine had switched, so they keep the previous release: aa0000000000")
	wantLines(t, terminal.Revert(d, false), "  no machine had switched, so they keep the previous release: artifact aa0000000000")
	d.WaveAt = noon
	wantLines(t, piped.Revert(d, true), "  reverted to the previous release: aa0000000000")
}

func TestRevertClaimsOnlyWhatIsKnown(t *testing.T) {
	d := &starling.Deployment{ID: "d-1", App: "web", RevertedTo: digestA}
	wantLines(t, piped.Revert(d, true), "  reverted to the previous release: aa0000000000")
	wantLines(t, terminal.Revert(d, true), "  reverted to the previous release: artifact aa0000000000")
	wantLines(t, piped.Revert(d, false), "  the goal was set back to the previous release: aa0000000000; `starling status web` shows what machines run")
	wantLines(t, terminal.Revert(d, false), "  reverting to the previous release: artifact aa0000000000; `starling status web` shows what machines run")
	d.RollbackOf, d.Hooks = "d-0", []starling.HookRun{{Scope: starling.HookDeployment, State: starling.HookFailed}}
	wantLines(t, piped.Revert(d, true), "  machines keep or return to artifact aa0000000000")
	wantLines(t, terminal.Revert(d, true), "  machines keep their release; `starling logs d-1` shows what the hook did before it failed")
}

func TestActedSaysWhereADeploymentStands(t *testing.T) {
	d := &starling.Deployment{ID: "d-1", Phase: starling.PhaseRollingOut, Wave: 1}
	d.Spec.Deploy.Strategy.Waves = []string{"1", "50%", "100%"}
	for _, s := range []Style{piped, terminal} {
		wantLines(t, s.Acted(d), "d-1 is rolling_out, wave 2 of 3: 50%")
	}
	d.Paused, d.Hold = true, &starling.Hold{Index: 7, Generation: release(3), Revision: 4}
	wantLines(t, piped.Acted(d), "d-1 is rolling_out, paused", "  held at log index 7: release 3 stays at revision 4")
	wantLines(t, terminal.Acted(d), "d-1 is rolling_out, paused", "  held until you run `starling resume d-1`")
	wantText(t, holdText(&starling.Hold{Index: 7}), "held at log index 7")

	d = &starling.Deployment{
		ID: "d-1", Phase: starling.PhaseCancelled, Fence: &starling.Fence{Index: 7, Lease: 5, Generation: release(3), Goal: release(4)},
		Approval: &starling.Approval{By: "ann", Emergency: "outage"}, IgnoreFreeze: &starling.Override{By: "bob"}, IgnoreMetrics: &starling.Waiver{By: "cy", Reason: "noisy"},
	}
	rest := "  EMERGENCY by ann: outage\n  metrics are ignored by cy: noisy\n  freezes are ignored: bob"
	wantLines(t, piped.Acted(d), "d-1 is cancelled", "  fenced at log index 7; the worker's lease 5 is revoked; release 3 was withdrawn", rest)
	wantLines(t, terminal.Acted(d), "d-1 is cancelled", rest)
}

func TestMissingApprovalsAreShownOnlyWhileTheyAreAwaited(t *testing.T) {
	d := &starling.Deployment{Phase: starling.PhaseAwaitingApproval}
	wantText(t, ApprovalLines(d), "")
	d.Spec.Deploy.Strategy.Approvers = &starling.Approvers{Count: 2}
	wantLines(t, ApprovalLines(d), "  "+d.MissingApprovals())
	d.Phase, d.Approval = starling.PhaseRollingOut, &starling.Approval{By: "ann"}
	wantText(t, ApprovalLines(d), "")
}
