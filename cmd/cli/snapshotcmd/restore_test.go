//go:build linux

package snapshotcmd

import (
	"context"
	"testing"

	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/internal/testenv"
)

func TestRestoreCanBeInterruptedAtATerminal(t *testing.T) {
	_, program := testenv.Terminal(t)
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	cmd := restoreCommand()
	cmd.SetContext(ctx)
	cmd.SetErr(program)
	if err := warnBeforeRestore(cmd, "apps may stop"); exit.Code(err) != exit.Interrupted {
		t.Errorf("got %v, want an interruption", err)
	}
}
