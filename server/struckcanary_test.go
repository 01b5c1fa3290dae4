package server_test

import (
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

var autoCanary = starling.Strategy{Waves: []string{"1", "100%"}, MaxFailed: starling.MaxFailedAuto}

func TestAutoReplacesOneStruckCanary(t *testing.T) {
	for name, c := range map[string]conduct{"stays healthy": fillsDisk, "fails": failsWithDisk, "is down": previousBreaks} {
		t.Run(name, func(t *testing.T) {
			f := newFaultyFleet(t, autoCanary, c)
			if d := f.play(3 * time.Minute); d.Phase != starling.PhaseSucceeded || len(f.started) != 12 {
				t.Errorf("one machine: %s after starting on %v: %s", d.Phase, f.started, d.Reason)
			}
			f = newFaultyFleet(t, autoCanary, times(12, c)...)
			if d := f.play(3 * time.Minute); d.Phase != starling.PhaseFailed || len(f.started) != 2 || !strings.Contains(d.Reason, "breaking its machines") {
				t.Errorf("all machines: %s after starting on %v: %s", d.Phase, f.started, d.Reason)
			}
		})
	}
}

// The first canary breaks 40 s into a bake of a minute, so the second is observed until 120 s.
func TestReplacementIsObservedTwiceAsLong(t *testing.T) {
	strategy := autoCanary
	strategy.Bake = starling.Duration(time.Minute)
	f := newFaultyFleet(t, strategy)
	began := f.play(10 * time.Second).WaveAt
	until := func(d time.Duration) *starling.Deployment { return f.play(began.Add(d).Sub(f.Clock.Now())) }
	until(40 * time.Second)
	f.conduct[0] = fillsDisk
	if d := until(118 * time.Second); d.Wave != 0 || len(f.started) != 2 {
		t.Fatalf("%s in wave %d, after starting on %v", d.Phase, d.Wave, f.started)
	}
	servertest.Contains(t, f.why(), "twice as long")
	servertest.WantPhase(t, until(135*time.Second), starling.PhaseSucceeded)
}
