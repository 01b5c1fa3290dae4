package cell

import (
	"testing"

	"github.com/starlingdeploy/starling/internal/rollout/blame"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestFaultsDecideByCodeAndByText(t *testing.T) {
	for _, fault := range []starling.NodeFault{"", starling.FaultDiskFull, starling.FaultPreviousRelease} {
		s := sampleWithFault("us", &starling.MachineReport{Reason: "exit status 1", Fault: fault})
		reworded := s
		reworded.Reason = "reworded"
		for _, s := range []starling.FailureSample{s, reworded, {Reason: s.Reason}} {
			if got := blame.OnlyMachineFaults([]starling.FailureSample{s}); got != (fault != "") {
				t.Errorf("%+v: got %v", s, got)
			}
		}
	}
}
