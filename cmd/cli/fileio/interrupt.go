package fileio

import (
	"context"
	"time"

	"github.com/starlingdeploy/starling/cmd/cli/exit"
)

// interruptGrace lets the reading of ordinary files finish, so that the command handles the signal in its usual way.
const interruptGrace = 500 * time.Millisecond

// UntilInterrupted returns the result of read, or abandons it soon after SIGINT or SIGTERM. It is for parsers that take
// no context. read must have no side effects.
func UntilInterrupted[T any](ctx context.Context, read func() (T, error)) (T, error) {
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
		return none, exit.With(exit.Interrupted, "interrupted")
	}
}

// Invalid gives an error of UntilInterrupted the exit code for bad input, unless it is the interruption.
func Invalid(err error) error {
	if exit.Code(err) == exit.Interrupted {
		return err
	}
	return exit.With(exit.Usage, err.Error())
}
