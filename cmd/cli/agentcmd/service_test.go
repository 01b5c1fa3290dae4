//go:build linux

package agentcmd

import (
	"errors"
	"fmt"
	"testing"

	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/node"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestARefusedMachineHasAnExitCodeForEachCause(t *testing.T) {
	for cause, want := range map[error]int{starling.ErrForbidden: exit.Refused, starling.ErrConflict: exit.NameTaken, starling.ErrClock: exit.Clock} {
		refusal := fmt.Errorf("enrol: %w", &node.NotLetIn{Cause: cause})
		if err := withRefusalCode(refusal); exit.Code(err) != want || !errors.Is(err, cause) || err.Error() != refusal.Error() {
			t.Errorf("%v: exit %d, want %d", err, exit.Code(err), want)
		}
	}
	for err, want := range map[error]int{nil: 0, starling.ErrConflict: exit.Failed} {
		if got := exit.Code(withRefusalCode(err)); got != want {
			t.Errorf("%v: exit %d, want %d", err, got, want)
		}
	}
}
