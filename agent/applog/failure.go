package applog

import (
	"errors"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// FailureError is an error whose text is that of a failure, and which keeps the fields.
type FailureError struct {
	Failure starling.Failure
	Err     error // for errors.Is; may be nil
}

func (e *FailureError) Error() string { return e.Failure.String() }

func (e *FailureError) Unwrap() error { return e.Err }

// WithOutput adds what a command printed to the reason of its failure.
func WithOutput(err error, t *Tail) error {
	if x := t.Excerpt(); x.Text != "" {
		return &FailureError{Failure: starling.Failure{Summary: err.Error(), Output: x.Text, ErrorFirst: x.ErrorFirst}, Err: err}
	}
	return err
}

// FailureOf returns the fields of err. Text that wrapping errors have put around a FailureError goes to its summary and advice.
func FailureOf(err error) starling.Failure {
	text := err.Error()
	for inner, ok := errors.AsType[*FailureError](err); ok; inner, ok = errors.AsType[*FailureError](inner.Err) {
		if before, after, found := strings.Cut(text, inner.Error()); found && inner.Failure.Output != "" {
			f := inner.Failure.Prefixed(before)
			f.Advice += after
			return f
		}
	}
	return starling.Failure{Summary: text}
}
