package notify

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestResultNamesMachinesLeftBehind(t *testing.T) {
	var m Message
	m.setDeployment(&starling.Deployment{App: "web", Machines: starling.Counts{
		Broken: 3, BrokenSamples: []starling.BrokenNode{{Node: "m1", Region: "eu", Fault: starling.FaultDiskFull}},
	}}, starling.PhaseSucceeded)
	const want = "web succeeded (machines: 3 broken and left behind; eu/m1: the disk is full; and 2 more)"
	if got := m.sentence(starling.Notice(starling.PhaseSucceeded)); got != want {
		t.Error(got)
	}
}
