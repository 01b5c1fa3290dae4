package tlscmd

import (
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestWhoHoldsARotationUp(t *testing.T) {
	step := rotationStep(func(starling.Holders) string { return "something" })
	for _, c := range []struct {
		kind               starling.HolderKind
		away, skip, holdUp bool
	}{
		{starling.HolderEnrolled, false, true, true},
		{starling.HolderEnrolled, true, false, false},
		{starling.HolderServer, true, false, true},
		{starling.HolderByHand, true, false, true},
		{starling.HolderMember, true, true, false},
	} {
		waiting, away := step.behind(&starling.CertificateStatus{Holders: []starling.Holders{{Kind: c.kind, Away: c.away, Count: 3, Names: []string{"a"}}}}, c.skip)
		if (waiting != "") != c.holdUp || !strings.Contains(waiting+away, "a and 2 more") {
			t.Errorf("%+v: waits for %q, and not for %q", c, waiting, away)
		}
	}
}
