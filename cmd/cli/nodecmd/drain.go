package nodecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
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

func nodeDrainCommand() *cobra.Command {
	var off, worker, force bool
	var wait time.Duration
	c := namedNodeCommand("drain NAME", "Stop a machine's apps, or let a worker finish its jobs, until it is undrained", command.ExactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
			if wait < 0 || off && wait > 0 {
				return starling.Invalidf("--wait", "must be a positive duration, and cannot be used with --off")
			}
			drain := c.DrainNode
			if worker {
				drain = c.DrainWorker
			} else if !off && !force {
				if err := checkNotLast(cmd.Context(), c, args[0]); err != nil {
					return err
				}
			}
			m, err := drain(cmd.Context(), args[0], off)
			for end := time.Now().Add(min(wait, maxElection)); errors.Is(err, starling.ErrUnavailable) && time.Now().Before(end); {
				if err = retry.Sleep(cmd.Context(), command.PollEvery); err == nil {
					m, err = drain(cmd.Context(), args[0], off)
				}
			}
			if err != nil {
				return err
			}
			if err := showStanding(cmd, a, m); err != nil || off {
				return err
			}
			if m.Worker {
				return awaitIdle(cmd, c, m.Name, wait)
			}
			if m.LastOf != nil && len(*m.LastOf) > 0 {
				fmt.Fprintf(console.Notes(cmd), "warning: no other machine of this region is left to run %s; to undo the drain: starling node undrain %s\n", strings.Join(*m.LastOf, ", "), m.Name)
			}
			warnings, _ := c.Warnings(cmd.Context()) // the drain has succeeded, whether or not this user may read them
			for _, w := range warnings {
				if w.Kind == starling.WarningIngress {
					fmt.Fprintf(console.Notes(cmd), "warning: %s\n", view.OneLine(w.Text))
				}
			}
			if wait == 0 {
				return nil
			}
			return awaitEmpty(cmd, c, m.Name, wait)
		})
	c.Flags().BoolVar(&off, "off", false, "undo it, like undrain")
	c.Flags().BoolVar(&worker, "worker", false, workerFlagUsage)
	c.Flags().BoolVar(&force, "force", false, "also if it is the last machine of an app in its region")
	c.Flags().DurationVar(&wait, "wait", 0, "how long to wait until it runs nothing")
	return c
}

// checkNotLast refuses to take an app's last live machine. If the servers cannot tell, the drain's own result does.
func checkNotLast(ctx context.Context, c *client.Client, name string) error {
	if d, err := c.Node(ctx, name); err == nil && d.Alive && len(d.LastOf) > 0 {
		return starling.Advise(fmt.Errorf("%w: no other machine of this region would be left to run %s; nothing was drained", starling.ErrConflict, strings.Join(d.LastOf, ", ")),
			"deploy to another machine first, or pass --force to accept the outage")
	}
	return nil
}

const maxElection = 30 * time.Second // for which a drain with --wait is repeated

// awaitEmpty waits until a machine reports that it runs nothing. One that is not alive is not waited for: it will
// hear of it when it comes back.
func awaitEmpty(cmd *cobra.Command, c *client.Client, name string, wait time.Duration) error {
	ctx, cancel := context.WithTimeout(cmd.Context(), wait)
	defer cancel()
	var runs []string
	for {
		d, err := c.Node(ctx, name)
		switch {
		case errors.Is(err, starling.ErrUnavailable), err == nil && d.NotKnownYet: // as during an election
		case err != nil && ctx.Err() == nil:
			return err
		case err == nil && !d.Alive:
			_, err := fmt.Fprintf(cmd.ErrOrStderr(), "the machine is down: it will stop its apps when it returns\n")
			return err
		case err == nil && d.Unasked == "":
			if runs = slices.Sorted(maps.Keys(d.Running)); len(runs) == 0 {
				_, err := fmt.Fprintf(cmd.ErrOrStderr(), "it runs nothing\n")
				return err
			}
		}
		if retry.Sleep(ctx, command.PollEvery) != nil {
			args := name
			if region := cmd.Flag("region"); region != nil && region.Changed {
				args += " --region " + region.Value.String()
			}
			return exit.With(exit.Failed, fmt.Sprintf("machine %s still runs %s after %s: see `starling node status %s`", name, cmp.Or(strings.Join(runs, ", "), "apps, or has not reported,"), wait, args))
		}
	}
}
