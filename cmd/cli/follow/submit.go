package follow

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	SubmitTimeout = 30 * time.Second // how long a submission is repeated while no server answers
	submitGrace   = 3 * time.Second  // how long its answer is waited for after Ctrl-C: it has the deployment's ID
)

// Submit repeats a submission while no server answers. The idempotency key in the request makes that safe.
func Submit[T any](cmd *cobra.Command, a *command.Flags, submit func(context.Context) (*T, error)) (*T, error) {
	ctx := cmd.Context()
	if ctx.Err() != nil {
		return nil, exit.With(exit.Interrupted, "interrupted: nothing was submitted")
	}
	asking, giveUp := context.WithCancel(context.WithoutCancel(ctx))
	defer giveUp()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(submitGrace, giveUp) })()
	pausing, cancel := context.WithTimeout(ctx, SubmitTimeout) // an attempt that is under way may take longer
	defer cancel()
	pause := retry.Backoff{Min: 100 * time.Millisecond, Max: 2 * time.Second}
	for said := false; ; {
		d, err := submit(asking)
		if err == nil || !errors.Is(err, starling.ErrUnavailable) && asking.Err() == nil {
			return d, err
		}
		if e, ok := errors.AsType[*client.Error](err); ok && e.UnreachableHome != "" {
			return nil, err
		}
		if hint := a.UnreachedHint(command.EnvOf(cmd.Context()), err); hint != "" && !said && ctx.Err() == nil {
			said = true
			fmt.Fprintf(cmd.ErrOrStderr(), "no server is reachable; retrying for %s\nhint: %s\n", SubmitTimeout, hint)
		}
		if late := pause.Wait(pausing); ctx.Err() != nil {
			return nil, starling.Advise(exit.With(exit.Interrupted, "interrupted before a server answered: the deployment may have been submitted"),
				"run starling status%s to check", command.ServerFlags(cmd))
		} else if late != nil {
			return nil, err
		}
	}
}

// EventsUntilNow returns an event's id such that all that happens from now on comes after it;
// "" if the server does not tell.
func EventsUntilNow(ctx context.Context, c *client.Client) string {
	l, err := c.Leader(ctx)
	if err != nil {
		return ""
	}
	return fmt.Sprintf("%d.%d@%s", l.Index, math.MaxInt32, l.Region)
}
