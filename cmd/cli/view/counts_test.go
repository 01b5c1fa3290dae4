package view

import (
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestCountsNameEveryKindOfMachine(t *testing.T) {
	broken := []starling.BrokenNode{
		{Region: "us", Node: "m3", Fault: starling.FaultDiskReadOnly},
		{Region: "eu", Node: "m2", Fault: starling.FaultDiskFull},
		{Region: "eu", Node: "m1", Fault: starling.FaultDiskFull},
	}
	for want, n := range map[string]starling.Counts{
		"0 of 0 healthy, 0 failed, 1 absent (eu/m1)":                                                  {Absent: 1, AbsentSamples: []starling.MachineName{{Region: "eu", Node: "m1"}}},
		"0 of 0 healthy, 0 failed, 1 broken and left behind, where it may still run until the repair": {Broken: 1},
		"0 of 1 healthy, 0 failed, 1 broken and left behind (us/m3: the disk is read-only)":           {Target: 1, Broken: 1, BrokenSamples: broken[:1]},
		"0 of 0 healthy, 0 failed, may still run on 1 absent that are no longer targets":              {AbsentLeaving: 1},
		"0 of 0 healthy, 0 failed, not confirmed on 1 cordoned":                                       {Cordoned: 1},
		"0 of 1 healthy, 0 failed, 4 broken and left behind (eu/m1, eu/m2: the disk is full; us/m3: the disk is read-only; and 1 more)": {
			Target: 1, Broken: 4, BrokenSamples: broken,
		},
		"0 of 2 healthy, 0 failed, 1 broken and left behind, where it may still run until the repair, stopped on 0 of 1 that are no longer targets": {
			Target: 2, Broken: 1, Leaving: starling.Leaving{Target: 1},
		},
	} {
		wantText(t, piped.outcomeText(&starling.Deployment{Machines: n}), want)
	}
	wantText(t, healthyCell(&starling.Counts{Target: 3, Healthy: 2}), "2/3")
	wantText(t, healthyCell(&starling.Counts{Target: 3, Absent: 1, Broken: 2}), "0/3 (1 absent) (2 broken)")
	wantText(t, healthyCell(&starling.Counts{Broken: 1}), "0/0 (1 broken)")
}

func TestCountsAreQualifiedOnATerminal(t *testing.T) {
	const plain, ended = "1 of 3 healthy, 2 failed", "1 of 3 became healthy on this release, 2 failed"
	hook := func(scope starling.HookScope, post bool, state starling.HookState) starling.Deployment {
		return starling.Deployment{Phase: starling.PhaseFailed, Hooks: []starling.HookRun{{Scope: scope, Post: post, State: state}}}
	}
	for _, c := range []struct {
		d    starling.Deployment
		want string
	}{
		{starling.Deployment{Phase: starling.PhaseSucceeded}, plain},
		{starling.Deployment{Phase: starling.PhaseCancelled}, ended},
		{starling.Deployment{Phase: starling.PhaseFailed, Cause: starling.CauseCrashed}, plain + " to start"},
		{starling.Deployment{RevertedBy: "d-2", Cause: starling.CauseCrashed}, plain + " when the rollout ended"},
		{hook(starling.HookDeployment, false, starling.HookFailed), "none switched"},
		{hook(starling.HookDeployment, true, starling.HookFailed), ended},
		{hook(starling.HookDeployment, false, starling.HookDone), ended},
		{hook(starling.HookRegion, false, starling.HookFailed), ended},
	} {
		c.d.Machines = starling.Counts{Target: 3, Healthy: 1, Failed: 2}
		wantText(t, terminal.outcomeText(&c.d), c.want)
		wantText(t, piped.outcomeText(&c.d), plain)
	}
}

func TestATerminalGetsCountsOnceADeploymentHasMachines(t *testing.T) {
	counted := func(d starling.Deployment) bool { return strings.Contains(terminal.Result(&d, noon), "machines: ") }
	for _, n := range []starling.Counts{
		{Target: 1}, {Healthy: 1}, {Failed: 1}, {Absent: 1}, {Broken: 1}, {AbsentLeaving: 1}, {Cordoned: 1},
		{Leaving: starling.Leaving{Target: 1}}, {Leaving: starling.Leaving{Failed: 1}},
	} {
		if !counted(starling.Deployment{Phase: starling.PhaseFailed, Machines: n}) {
			t.Errorf("no counts for %+v", n)
		}
	}
	if counted(starling.Deployment{Phase: starling.PhaseFailed}) || !counted(starling.Deployment{Phase: starling.PhaseSucceeded}) {
		t.Error("without machines, only a success has counts")
	}
}
