package cli

import (
	"errors"

	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Exit codes of the CLI.
const (
	exitFailed    = 1
	exitUsage     = 2
	exitCancelled = 3

	// Of a machine that the region does not let in. It is no use to start it again before somebody
	// has done something about it.
	exitRefused = 4 // its join token, its CA, its region, or an operator's word
	exitTaken   = 5 // another machine has its name
	exitClock   = 6 // its clock, or the server's
)

// exitError ends the program with a code of its own. An empty message prints nothing.
type exitError struct {
	code int
	msg  string
}

func (e *exitError) Error() string { return e.msg }

// codeError is an error that ends the program with a code of its own.
type codeError struct {
	error
	code int
}

func (e *codeError) Unwrap() error { return e.error }

// usageError is bad input that the command line has found by itself.
type usageError struct{ error }

func (e usageError) Unwrap() error { return e.error }

func exitCode(err error) int {
	var exit *exitError
	var coded *codeError
	var usage usageError
	var misused cmdline.UsageError
	switch {
	case err == nil:
		return 0
	case errors.As(err, &coded):
		return coded.code
	case errors.As(err, &exit):
		return exit.code
	case notLetInCode(err) != 0:
		return notLetInCode(err)
	case errors.As(err, &usage), errors.As(err, &misused), starling.IsInvalid(err):
		return exitUsage
	default:
		return exitFailed
	}
}

const exitInterrupted = 130 // 128 + SIGINT, as in shells
