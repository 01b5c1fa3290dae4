package view

import (
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestAWaitingWaveHasNoGrowingEstimate(t *testing.T) {
	for phase, want := range map[starling.Phase]bool{starling.PhaseStaging: true, starling.PhaseRollingOut: false} {
		if got := toGo(&starling.DeploymentProgress{Phase: phase, LeftMS: 4000}, time.Now(), true); (got != "") != want {
			t.Errorf("%s: %q", phase, got)
		}
	}
	if got := toGo(&starling.DeploymentProgress{EndsAt: time.Unix(1, 3e8)}, time.Unix(1, 0), true); got != "" {
		t.Errorf("less than a second: %q", got)
	}
}

func TestPipedEstimatesAreUnchanged(t *testing.T) {
	wave := &starling.DeploymentProgress{Phase: starling.PhaseRollingOut, LeftMS: 4000}
	wantText(t, toGo(wave, noon, false), "about 4s left in this phase")
	if got := toGo(&starling.DeploymentProgress{EndsAt: noon.Add(time.Second / 2)}, noon, false); !strings.HasSuffix(got, " to go") {
		t.Errorf("less than a second: %q", got)
	}
}

func TestEstimatesAtTheirLimits(t *testing.T) {
	wantText(t, toGo(&starling.DeploymentProgress{EndsAt: noon.Add(time.Second)}, noon, true), "about 1s to go")
	overdue := &starling.DeploymentProgress{Phase: starling.PhaseStaging, EndsAt: noon, LeftMS: 4000}
	wantText(t, toGo(overdue, noon, true), "about 4s left in this phase")
}
