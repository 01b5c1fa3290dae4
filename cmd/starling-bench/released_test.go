package main

import (
	"os"
	"testing"

	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/packaging/released"
)

func TestReleasedExamples(t *testing.T) {
	for _, r := range released.All(t) {
		for _, file := range released.Files(t, r.Source(t), "docs/bench/*.hcl", "bench/scenarios/*.hcl") {
			plan, err := trial.ReadPlan(file, registry(newMeter(os.Stderr)))
			if err == nil {
				err = plan.Check()
			}
			if err != nil {
				t.Errorf("%s of %s: %v", file, r.Commit, err)
			}
		}
	}
}
