package appcmd

import (
	"context"
	"crypto/rand"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/follow"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// orderCommand is a deployment of what an app has already.
func orderCommand(order starling.Order, short string) *cobra.Command {
	var o starling.OrderOptions
	var detach, yes bool
	app := " [APP]"
	if order == starling.OrderStop || order == starling.OrderDelete {
		app = " APP"
	}
	c := command.API(string(order)+app, short, command.ExactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
			if order == starling.OrderStop || order == starling.OrderDelete && !o.Data {
				// First, because machines answer only for an app that they run.
				if all := follow.FindWrittenFiles(cmd.Context(), c, args[0], follow.WrittenWaitAfter); len(all) > 0 {
					cmd.PrintErr(view.WrittenWarningBefore(order, all))
				}
			}
			if err := console.ConfirmAtTerminal(cmd, yes || !o.Data, "Permanently delete the data of app "+args[0]+" on all its machines?"); err != nil {
				return err
			}
			key := rand.Text()
			after := follow.EventsUntilNow(cmd.Context(), c)
			d, err := follow.Submit(cmd, a, func(ctx context.Context) (*starling.Deployment, error) {
				return c.Order(ctx, args[0], order, o, key)
			})
			if err != nil {
				return err
			}
			if err := console.PrintWarnings(console.Notes(cmd), d.Warnings); err != nil {
				return err
			}
			if err := follow.Deployment(cmd, c, a, d, after, detach); err != nil || order != starling.OrderDelete || detach {
				return err
			}
			left := fmt.Sprintf("its data is kept in machine/apps/%s/data under the agent's data_dir, and files that it wrote beside its code in aside", d.App)
			if o.Data {
				left = "its data is removed too"
			}
			_, err = fmt.Fprintf(cmd.ErrOrStderr(), "app %s is deleted; its machines remove its releases and logs; %s\n", d.App, left)
			return err
		})
	c.Flags().BoolVar(&o.AtOnce, "at-once", false, "on all machines at once, ignoring waves, max_unavailable and deregister_delay")
	if order == starling.OrderDelete {
		c.Flags().BoolVar(&o.Force, "force", false, "cancel any active deployment of the app")
		c.Flags().BoolVar(&o.Data, "data", false, "also delete the app's data directory on its machines")
		c.Flags().BoolVar(&yes, "yes", false, "with --data: do not ask at a terminal")
	}
	c.Flags().BoolVar(&detach, "detach", false, "return without waiting for the result")
	console.AddVerboseFlag(c)
	return c
}
