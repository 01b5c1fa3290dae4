package view

import (
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestWhyKeepsTheConclusionOfStoppedRollbacks(t *testing.T) {
	const failure, conclusion = "exit status 1; its last output:\nError: no database", "No further rollback is tried."
	y := &starling.Why{
		Phase: starling.PhaseFailed, Standing: starling.DeploymentStanding{Output: "Error: no database"},
		Answer: []string{starling.GaveUpText + failure + ". " + conclusion},
	}
	if got := terminal.Why(y); !strings.Contains(got, conclusion) {
		t.Error(got)
	}
}
