package cli

import (
	"strings"
	"testing"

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
		var out strings.Builder
		if err := printSummary(&out, &starling.Deployment{Machines: n}, true); err != nil || !strings.Contains(out.String(), "machines: "+want+"; bytes") {
			t.Errorf("%s\nwant %s", out.String(), want)
		}
	}
}
