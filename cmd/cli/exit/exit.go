// Package exit has the exit codes of the starling program, and the errors that carry them.
package exit

import (
	"errors"

	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Exit codes of the CLI.
const (
	Failed    = 1
	Usage     = 2
	Cancelled = 3

	// Of a machine that the region does not let in. It is no use to start it again before somebody
	// has done something about it.
	Refused   = 4 // its join token, its CA, its region, or an operator's word
	NameTaken = 5 // another machine has its name
	Clock     = 6 // its clock, or the server's

	Interrupted = 130 // 128 + SIGINT, as in shells
)

// With returns an error that ends the program with code. An empty message prints nothing.
func With(code int, message string) error { return &exitError{code, message} }

// Wrap returns err with an exit code, which takes precedence over any code that err has.
func Wrap(err error, code int) error { return &codeError{err, code} }

// BadInput marks err as a mistake in the command line or in a file that it names. Its code is Usage, unless err has one.
func BadInput(err error) error { return usageError{err} }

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

// Code returns the exit code for the result of a command: 0 for nil, and Failed for an error that has no code.
func Code(err error) int {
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
	case errors.As(err, &usage), errors.As(err, &misused), starling.IsInvalid(err):
		return Usage
	default:
		return Failed
	}
}
