//go:build linux

package cli

import (
	"context"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
)

func TestRestoreCanBeInterruptedAtATerminal(t *testing.T) {
	_, program := testenv.Terminal(t)
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	cmd := restoreCommand()
	cmd.SetContext(ctx)
	cmd.SetErr(program)
	if err := warnBeforeRestore(cmd, "apps may stop"); exitCode(err) != exitInterrupted {
		t.Errorf("got %v, want an interruption", err)
	}
}
