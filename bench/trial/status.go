package trial

import (
	"context"
	"errors"
	"slices"
	"strings"
)

// Status tells a wrong result from a missed target. It is empty if a scenario neither verifies its results nor failed.
type Status string

// Values of Status, from the best to the worst.
const (
	StatusOK         Status = "ok"
	StatusMissed     Status = "missed_target" // the results are correct, but a figure is beyond its target
	StatusIncomplete Status = "incomplete"    // an error or an interruption ended the run
	StatusWrong      Status = "wrong_result"
)

// Text returns the status as messages write it.
func (s Status) Text() string { return strings.ReplaceAll(string(s), "_", " ") }

func worse(a, b Status) Status {
	order := []Status{StatusOK, StatusMissed, StatusIncomplete, StatusWrong}
	if slices.Index(order, b) > slices.Index(order, a) {
		return b
	}
	return a
}

type wrongError struct{ error }

func (e wrongError) Unwrap() error { return e.error }

// Wrong marks an error that ends a run as a wrong result. It returns nil for nil.
func Wrong(err error) error {
	if err == nil {
		return nil
	}
	return wrongError{err}
}

// Miss returns an entry of Outcome.Missed.
func Miss(what string) string { return StatusMissed.Text() + ": " + what }

// statusOfError classifies an error that ended a run. A check that was interrupted proves nothing.
func statusOfError(ctx context.Context, err error) Status {
	if errors.As(err, &wrongError{}) && ctx.Err() == nil {
		return StatusWrong
	}
	return StatusIncomplete
}

func (s *Scenario) statusOf(out *Outcome) Status {
	switch {
	case out.Broken != nil:
		return StatusWrong
	case len(out.Missed) > 0:
		return StatusMissed
	case s.Verifies:
		return StatusOK
	}
	return ""
}
