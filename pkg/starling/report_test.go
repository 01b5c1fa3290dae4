package starling_test

import (
	"fmt"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestCountsAdd(t *testing.T) {
	var sum starling.Counts
	for i := range 9 {
		sum = sum.Add(starling.Counts{Target: 2, Failed: 1, Samples: []starling.FailureSample{{Node: fmt.Sprint("m", 9-i)}}})
	}
	if sum.Target != 18 || sum.Failed != 9 || len(sum.Samples) != starling.MaxFailureSamples || sum.Samples[0].Node != "m1" {
		t.Errorf("%+v", sum)
	}
}

func TestCountsNameTheAbsent(t *testing.T) {
	var sum starling.Counts
	for i := range 9 {
		sum = sum.Add(starling.Counts{Absent: 1, AbsentSamples: []starling.MachineName{{Node: fmt.Sprint("m", 9-i), Region: "eu"}}, Leaving: starling.Leaving{Target: 2, Due: 1}})
	}
	if sum.Absent != 9 || len(sum.AbsentSamples) != starling.MaxAbsentSamples || sum.AbsentSamples[0].Node != "m1" || sum.Leaving.Target != 18 || sum.Settled() {
		t.Errorf("%+v", sum)
	}
	sum.Leaving.Stopped, sum.Leaving.Failed = 8, 1
	if !sum.Settled() {
		t.Errorf("not settled: %+v", sum)
	}
}
