package raftfsm

import (
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestOnlyAFailedRollbackSaysThatTheBadReleaseRuns(t *testing.T) {
	const plain, prefixed = "slow", "the rollback failed: release 2"
	for name, c := range map[string]struct {
		level                    int
		phase                    starling.Phase
		ending, reason, decision string
	}{
		"failed":                   {5, starling.PhaseFailed, plain, prefixed, prefixed},
		"failed without an ending": {5, starling.PhaseFailed, "", prefixed, ""},
		"cancelled":                {5, starling.PhaseCancelled, plain, plain, plain},
		"failed at level 4":        {4, starling.PhaseFailed, plain, plain, plain},
	} {
		w := playAtLevel(t, c.level, "v1 v2 back:canary")
		d := w.do(TypeFinish, Finish{ID: "d3", Phase: c.phase, Reason: plain, Ending: starling.Ending{Decision: c.ending}}).Deployment
		reason, _, _ := strings.Cut(d.Reason, " (artifact")
		decision, _, _ := strings.Cut(d.Ending.Decision, " (artifact")
		wantEqual(t, name, []string{reason, decision}, []string{c.reason, c.decision})
	}
}
