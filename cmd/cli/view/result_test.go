package view

import (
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
