package nodecmd

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const workerFlagUsage = "on a node that is both a machine and a worker, change the worker instead of the machine"

func nodeCordonCommand() *cobra.Command {
	var worker bool
	c := standingCommand("cordon", "Give a machine no new releases, or a worker no new jobs; what runs continues",
		func(c *client.Client, ctx context.Context, name string, off bool) (*starling.Machine, error) {
			if worker {
				return c.CordonWorker(ctx, name, off)
			}
			return c.CordonNode(ctx, name, off)
		})
	c.Flags().BoolVar(&worker, "worker", false, workerFlagUsage)
	return c
}

// awaitIdle waits until a worker runs no job. If wait is 0, it only prints the worker's jobs.
func awaitIdle(cmd *cobra.Command, c *client.Client, name string, wait time.Duration) error {
	for end := time.Now().Add(wait); ; {
		d, err := c.Node(cmd.Context(), name)
		switch {
		case err != nil:
			return err
		case d.Worker == nil:
			return fmt.Errorf("%w: node %s is no longer a worker", starling.ErrConflict, name)
		case len(d.Worker.Jobs) == 0, wait == 0:
			return console.Write(cmd.ErrOrStderr(), view.WorkerJobs(d.Worker.Jobs)+"\n")
		case time.Now().After(end):
			return exit.With(exit.Failed, fmt.Sprintf("after %s, %s: wait longer, or run `starling cancel ID`", wait, view.WorkerJobs(d.Worker.Jobs)))
		}
		if err := retry.Sleep(cmd.Context(), command.PollEvery); err != nil {
			return err
		}
	}
}
