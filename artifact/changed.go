package artifact

import (
	"context"
	"errors"
	"io/fs"

	"github.com/starlingdeploy/starling/internal/host/stableread"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// changedError is a *starling.FieldError that also matches stableread.ErrChanged.
type changedError struct{ error }

func (e changedError) Unwrap() []error { return []error{e.error, stableread.ErrChanged} }

func changed(name string) error {
	return changedError{starling.WithHint("artifact", "stop the program that writes it, use a copy, or leave it out",
		"%.200q changed while it was being packed", name)}
}

// verifier implements Packing.Verify.
type verifier struct {
	ctx     context.Context
	enabled bool
}

// begin returns nil if files are not verified.
func (v verifier) begin(fd int, name string) (*stableread.Guard, error) {
	if !v.enabled {
		return nil, nil
	}
	g, err := stableread.Begin(fd)
	if err != nil {
		return nil, &fs.PathError{Op: "stat", Path: name, Err: err}
	}
	return g, nil
}

func (v verifier) check(g *stableread.Guard, name string) error {
	switch err := g.Check(v.ctx); {
	case errors.Is(err, stableread.ErrChanged):
		return changed(name)
	case err != nil:
		return &fs.PathError{Op: "read", Path: name, Err: err}
	}
	return nil
}
