package cli

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/appcheck"
	"github.com/starlingdeploy/starling/internal/config/appfile"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// interruptGrace lets the reading of ordinary files finish, so that the command handles the signal in its usual way.
const interruptGrace = 500 * time.Millisecond

// untilInterrupted returns the result of read, or abandons it soon after SIGINT or SIGTERM. It is for parsers that take
// no context. read must have no side effects.
func untilInterrupted[T any](ctx context.Context, read func() (T, error)) (T, error) {
	var value, none T
	done := make(chan error, 1)
	go func() { // ends with read, or with the process
		var err error
		value, err = read()
		done <- err
	}()
	select {
	case err := <-done:
		return value, err
	case <-ctx.Done():
	}
	select {
	case err := <-done:
		return value, err
	case <-time.After(interruptGrace):
		return none, &exitError{exitInterrupted, "interrupted"}
	}
}

func parseApps(ctx context.Context, name string, src []byte) ([]starling.App, error) {
	return untilInterrupted(ctx, func() ([]starling.App, error) { return appfile.Parse(name, src) })
}

func printZeroWarnings(cmd *cobra.Command, name string, src []byte) error {
	warnings, err := untilInterrupted(cmd.Context(), func() ([]string, error) { return appcheck.ZeroWarnings(name, src), nil })
	if err != nil {
		return err
	}
	return printWarnings(notesOf(cmd), warnings)
}

// invalidFile gives an error of untilInterrupted the exit code for bad input, unless it is the interruption.
func invalidFile(err error) error {
	if exitCode(err) == exitInterrupted {
		return err
	}
	return &exitError{exitUsage, err.Error()}
}
