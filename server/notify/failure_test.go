package notify

import (
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestALongReasonKeepsTheError(t *testing.T) {
	sample := starling.FailureSample{Region: "eu", Node: "m1"}
	sample.Reason, sample.Parts = starling.Failure{
		Summary: "the process has exited: exit status 1", Output: "the ledger is locked" + strings.Repeat("\n\tat a frame", 50), ErrorFirst: true,
	}.Encode()
	const decision = "1 of 1 machine failed in phase rolling_out, more than the 0% allowed"
	var m Message
	m.setDeployment(&starling.Deployment{
		App: "web", Phase: starling.PhaseFailed, Reason: decision + ": eu/m1: " + sample.Reason,
		Ending: starling.Ending{Decision: decision, Sampled: true}, Machines: starling.Counts{Samples: []starling.FailureSample{sample}},
	}, starling.PhaseFailed)
	const want = "web failed: " + decision + ": eu/m1: the process has exited: exit status 1; its last output:\nthe ledger is locked"
	if got := m.sentence(starling.Notice(starling.PhaseFailed)); got != want {
		t.Error(got)
	}
}
