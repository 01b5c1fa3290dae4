package control

import (
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestEstimatesAreMediansOfWhatSucceeded(t *testing.T) {
	dep := func(app string, build, rollout int64) *starling.Deployment {
		d := &starling.Deployment{App: app, Phase: starling.PhaseSucceeded, Regions: []starling.Placing{{Name: "us"}}, Timings: starling.Timings{BuildMS: build, ReplicateMS: 5, RolloutMS: rollout}}
		d.Spec.Deploy.Strategy.Waves = []string{"10%", "100%"}
		d.Spec.Deploy.Strategy.Bake = starling.Duration(1e9)
		if build > 0 {
			d.Attempt = 1
		}
		return d
	}
	p := &Past{
		own: []*starling.Deployment{dep("web", 100, 1200), dep("web", 300, 1400), dep("web", 200, 1600), dep("web", 0, 9000)},
		all: []*starling.Deployment{dep("api", 1000, 3000), dep("api", 3000, 3000), dep("api", 2000, 3000)},
	}
	next := &starling.Deployment{App: "web", Regions: []starling.Placing{{Name: "us"}}}
	next.Spec.Deploy.Strategy = starling.Strategy{Waves: []string{"1%", "10%", "100%"}, Bake: starling.Duration(2e9)}
	stages, total := p.Stages(next)
	want := []starling.StageEstimate{
		{Stage: "queued", MS: 0, Of: 3, Basis: "app"}, {Stage: "build", MS: 200, Of: 3, Basis: "app"}, {Stage: "replicate", MS: 5, Of: 4, Basis: "app"},
		{Stage: "stage", MS: 0, Of: 4, Basis: "app"}, {Stage: "rollout", MS: 3*200 + 4000, Of: 4, Basis: "app"},
	}
	if !slices.Equal(stages, want) || total != 200+5+4600 {
		t.Errorf("got  %+v, %d\nwant %+v", stages, total, want)
	}
	p.own = p.own[:2]
	if ms, of, basis := p.Median(func(d *starling.Deployment) (int64, bool) { return d.Timings.BuildMS, Built(d) }); ms != 2000 || of != 3 || basis != "all" {
		t.Errorf("with too few of its own: %d of %d, %s", ms, of, basis)
	}
	none := &Past{}
	if stages, total := none.Stages(next); total != 4000 || stages[4].Basis != "spec" || stages[0].Basis != "none" {
		t.Errorf("without a past: %+v, %d", stages, total)
	}
}

func TestWindowsAreEstimatedApartFromTheWork(t *testing.T) {
	dep := func(windowsMS int64, bake starling.Duration, waves ...string) *starling.Deployment {
		d := &starling.Deployment{Regions: []starling.Placing{{Name: "us"}}, Timings: starling.Timings{RolloutMS: 20_000}}
		d.AppTime.WindowsMS, d.Spec.Deploy.Strategy = windowsMS, starling.Strategy{Waves: waves, Bake: bake}
		return d
	}
	earlier := dep(7000, 1e9, "1", "100%") // two windows of 3 s and one bake
	next := dep(0, 5e9, "1", "10%", "100%")
	if got := (&Past{own: []*starling.Deployment{earlier}}).Windows(next); got != 19_000 {
		t.Errorf("three windows of 3 s and two bakes of 5 s: %d ms", got)
	}
	if got := new(Past).Windows(next); got != 10_000 {
		t.Errorf("two bakes, without a past: %d ms", got)
	}
	for machines, want := range map[int]int64{1: 5000, 10: 5000, 11: 10_000} {
		next.Machines.Target = machines
		if got := new(Past).Windows(next); got != want {
			t.Errorf("the bakes of %d machines: %d ms, want %d", machines, got, want)
		}
	}
	next.Machines.Target = 1
	next.Spec.Deploy.Strategy.Metrics = map[string]starling.Metric{"errors": {Window: starling.Duration(2 * time.Second)}}
	if got := new(Past).Windows(next); got != 9000 {
		t.Errorf("one bake of 5 s, and two more waves that are only measured for 2 s: %d ms", got)
	}
}

// The end of a deployment is what is left of its phase and what the later stages used to take.
func TestEndIsEstimatedFromThePast(t *testing.T) {
	began := time.Date(2026, 11, 22, 12, 0, 0, 0, time.UTC)
	at := func(s int) time.Time { return began.Add(time.Duration(s) * time.Second) }
	known := []starling.StageEstimate{
		{Stage: "queued", MS: 0, Basis: "app"}, {Stage: "build", MS: 60_000, Basis: "app"}, {Stage: "replicate", MS: 10_000, Basis: "all"},
		{Stage: "stage", MS: 20_000, Basis: "all"}, {Stage: "rollout", MS: 100_000, Basis: "spec"},
	}
	unknown := slices.Clone(known)
	unknown[3].Basis = "none"
	for name, tc := range map[string]struct {
		p      starling.DeploymentProgress
		stages []starling.StageEstimate
		want   time.Time
	}{
		"building":                  {starling.DeploymentProgress{Phase: starling.PhaseBuilding, At: at(50)}, known, at(60 + 130)},
		"by its present rate":       {starling.DeploymentProgress{Phase: starling.PhaseStaging, At: at(5), LeftMS: 40_000}, known, at(5 + 40 + 100)},
		"waves do not go on so":     {starling.DeploymentProgress{Phase: starling.PhaseRollingOut, At: at(5), LeftMS: 9_000_000}, known, at(100)},
		"it takes longer":           {starling.DeploymentProgress{Phase: starling.PhaseBuilding, At: at(61)}, known, time.Time{}},
		"longer, at a present rate": {starling.DeploymentProgress{Phase: starling.PhaseReplicating, At: at(61), LeftMS: 1000}, known, at(62 + 120)},
		"paused":                    {starling.DeploymentProgress{Phase: starling.PhaseRollingOut, At: at(5), Paused: true}, known, time.Time{}},
		"people are awaited":        {starling.DeploymentProgress{Phase: starling.PhaseAwaitingApproval, At: at(5)}, known, time.Time{}},
		"a later stage is unknown":  {starling.DeploymentProgress{Phase: starling.PhaseBuilding, At: at(5)}, unknown, time.Time{}},
		"after the unknown":         {starling.DeploymentProgress{Phase: starling.PhaseRollingOut, At: at(5)}, unknown, at(100)},
		"no estimate":               {starling.DeploymentProgress{Phase: starling.PhaseBuilding, At: at(5)}, nil, time.Time{}},
	} {
		tc.p.PhaseAt = began
		if got := endsAt(&tc.p, tc.stages); !got.Equal(tc.want) {
			t.Errorf("%s: %s, want %s", name, got, tc.want)
		}
	}
}

func TestARollbackEstimateCoversTheHealthWindow(t *testing.T) {
	d := &starling.DeploySpec{Health: &starling.Health{HealthyAfter: starling.Duration(3 * time.Second)}}
	for measured, want := range map[int64]int64{0: 0, 200: 3200, 3500: 3500} {
		if got, _ := WithHealthWindow(measured, "", d); got != want {
			t.Errorf("%d ms became %d, want %d", measured, got, want)
		}
	}
}

func TestWindowsOfThePastAreBoundedByItsRollouts(t *testing.T) {
	for name, c := range map[string]struct{ windowsMS, rolloutMS, want int64 }{
		"longer than the rollout": {9000, 5000, 2000},
		"shorter than the bake":   {0, 5000, 0},
	} {
		earlier := &starling.Deployment{Regions: []starling.Placing{{Name: "us"}}, Timings: starling.Timings{RolloutMS: c.rolloutMS}}
		earlier.AppTime.WindowsMS, earlier.Spec.Deploy.Strategy = c.windowsMS, starling.Strategy{Waves: []string{"1", "100%"}, Bake: starling.Duration(time.Second)}
		noRollout := &starling.Deployment{}
		if got := (&Past{own: []*starling.Deployment{earlier, noRollout}}).Windows(&starling.Deployment{}); got != c.want {
			t.Errorf("%s: %d ms for one wave, want %d", name, got, c.want)
		}
	}
}
