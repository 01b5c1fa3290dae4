package appcmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/applycmd"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func appMoveCommand() *cobra.Command {
	var within time.Duration
	c := command.API("move [APP] REGION", "Make another region an app's home, with its secrets, webhooks and history", command.ExactArgs(2),
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
			name, to := args[0], args[1]
			if err := c.MoveApp(cmd.Context(), name, to); err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), within)
			defer cancel()
			for {
				switch app, err := c.App(ctx, name); {
				case err == nil && app.Home == to && !app.Moving():
					return applycmd.PrintApplied(cmd.OutOrStdout(), a, app, nil)
				case err != nil && !errors.Is(err, starling.ErrUnavailable) && ctx.Err() == nil:
					return err
				case retry.Sleep(ctx, command.StatePollInterval) != nil:
					return fmt.Errorf("app %s is not in region %s yet. The move continues; see the log of that region's leader for what it is waiting for", name, to)
				}
			}
		})
	c.Flags().DurationVar(&within, "timeout", 5*time.Minute, "how long to wait for it")
	return c
}
