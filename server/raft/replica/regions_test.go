package replica_test

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control/bounds"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestGates(t *testing.T) {
	tests := []struct {
		gate   starling.Gate
		placed int // regions beside this one, of four
		opens  bool
	}{
		{starling.GateAllRegions, 3, false},
		{starling.GateAllRegions, 4, true},
		{starling.GateQuorum, 1, false},
		{starling.GateQuorum, 2, true},
		{starling.GateEach, 0, true},
	}
	for _, tt := range tests {
		b := servertest.OneRegion(t, 0)
		b.App("web", func(a *starling.App) { a.Deploy.Strategy.Gate = tt.gate })
		art := b.Artifact("v1")
		others := []string{"a", "b", "c", "d"}
		b.Submit("d1", "web", art, others...)
		term := b.Elect()
		b.Look(term)
		b.Place(term, art)
		for i, r := range others {
			b.Abroad(term, r, i < tt.placed, starling.Counts{Target: 1})
		}
		for range 4 {
			b.Look(term)
		}
		if got := b.Deployment("d1").Phase != starling.PhaseReplicating; got != tt.opens {
			t.Errorf("gate %s with %d of 5 regions: open %t, want %t", tt.gate, tt.placed+1, got, tt.opens)
		}
	}
}

func TestHomeWaitsForFreshReportsOfAllRegions(t *testing.T) {
	b := servertest.OneRegion(t, 1)
	term := servertest.ToStaging(t, b, func(a *starling.App) { a.Deploy.Strategy.Waves = []string{"50%", "100%"} }, "eu")
	b.Abroad(term, "eu", true, starling.Counts{Target: 2})
	b.Look(term)
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseStaging)
	b.Report(term, "web", starling.MachineStaged, "m0")
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseStaging)
	b.Abroad(term, "eu", true, starling.Counts{Target: 2, Staged: 2}, 1) // about the revision before
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseStaging)
	b.Abroad(term, "eu", true, starling.Counts{Target: 2, Staged: 2})
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseRollingOut)

	b.Report(term, "web", starling.MachineHealthy, "m0")
	b.Look(term)
	if w := b.Deployment("d1").Wave; w != 0 {
		t.Fatalf("wave %d began before eu spoke of wave 0", w)
	}
	b.Abroad(term, "eu", true, starling.Counts{Target: 2, Staged: 2, Due: 1, Healthy: 1})
	b.Look(term)
	if w := b.Deployment("d1").Wave; w != 1 {
		t.Fatalf("wave %d, want 1", w)
	}
	b.Look(term)
	b.Abroad(term, "eu", true, starling.Counts{Target: 2, Staged: 2, Due: 2, Healthy: 2})
	b.Look(term)
	d := b.Deployment("d1")
	servertest.WantPhase(t, d, starling.PhaseSucceeded)
	if d.Machines.Target != 3 || d.Machines.Healthy != 3 {
		t.Errorf("merged counts: %+v", d.Machines)
	}
}

func TestEachSucceedsWithoutAnUnreachableRegionOnly(t *testing.T) {
	b := servertest.OneRegion(t, 1)
	term := servertest.ToStaging(t, b, func(a *starling.App) { a.Deploy.Strategy.Gate = starling.GateEach }, "eu")
	b.Report(term, "web", starling.MachineStaged, "m0")
	b.Abroad(term, "eu", false, starling.Counts{Target: 1})
	b.Look(term)
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseRollingOut)
	b.Report(term, "web", starling.MachineHealthy, "m0")
	for range 20 { // eu answers and is still placing
		b.Abroad(term, "eu", false, starling.Counts{Target: 1})
		b.Look(term)
		b.Clock.Advance(time.Second)
	}
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseRollingOut)
	b.Clock.Advance(bounds.RegionSeenWithin) // eu has fallen silent
	b.Look(term)
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseSucceeded)
}
