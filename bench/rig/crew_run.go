package rig

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
)

// WithCrew calls f with a crew and a new folder in parent, and removes both afterwards.
func WithCrew(parent string, f func(procs *Crew, dir string) error) error {
	dir, err := os.MkdirTemp(parent, "starling-bench-")
	if err != nil {
		return err
	}
	procs := NewCrew()
	return errors.Join(f(procs, dir), procs.Close(), os.RemoveAll(dir))
}

// Await repeats a check until it passes, a process has ended, or ctx ends.
func (c *Crew) Await(ctx context.Context, check func() error) error {
	const every = 20 * time.Millisecond // no figure depends on it
	for {
		err := check()
		if err == nil {
			return nil
		}
		if stop := errors.Join(c.Check(), retry.Sleep(ctx, every)); stop != nil {
			return errors.Join(stop, err)
		}
	}
}
