// Package appcmd has the commands app and secret. Package applycmd has `app apply`.
package appcmd

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/applycmd"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// App returns `starling app`.
func App() *cobra.Command {
	return command.Group("app", "Manage apps", applycmd.Apply(), appReleasesCommand(), appBuildsCommand(), appEnvironmentsCommand(), appEndpointsCommand(), appQuotaCommand(), appMoveCommand(), appCleanCommand(),
		orderCommand(starling.OrderRestart, "Restart an app on all machines, in waves"),
		orderCommand(starling.OrderStop, "Stop an app on all machines, in waves, until it is started or deployed"),
		orderCommand(starling.OrderStart, "Start a stopped app, in waves"),
		orderCommand(starling.OrderDelete, "Stop an app on all machines, in waves, and delete it with its secrets"),
		appListCommand(),
		command.API("show [APP]", "Show an app's spec and its releases", command.ExactArgs(1), showApp))
}

func showApp(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
	app, err := c.App(cmd.Context(), args[0])
	if err != nil {
		return err
	}
	if a.JSON {
		return console.PrintJSON(cmd.OutOrStdout(), app)
	}
	releases, err := c.Releases(cmd.Context(), args[0])
	if err != nil {
		return err
	}
	style := console.Style(cmd)
	if style.Terminal {
		return console.Show(cmd, style.App(app, releases))
	}
	return errors.Join(console.PrintJSON(cmd.OutOrStdout(), app), console.Show(cmd, style.Releases(releases)))
}

func appReleasesCommand() *cobra.Command {
	return command.API("releases [APP]", "List an app's releases, their states, how many machines still hold each, and how long a rollback would take", command.ExactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
			all, err := c.Readiness(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			if !a.JSON {
				defer noteRejected(cmd, all)
			}
			withState := console.WritesToTerminal(cmd.OutOrStdout()) // the columns stay unchanged for scripts
			return a.Show(cmd, all, "RELEASE\tARTIFACT\tSHA\tSINCE\tHELD BY\tSHARE\tBY REGION\tROLLBACK\tFILES", func(row func(...any)) {
				for i := range all {
					r := &all[i]
					name := fmt.Sprint(r.Generation.Number())
					back := "about " + view.MS(r.Readiness.RollbackMS)
					switch {
					case r.Readiness.Current:
						name, back = name+" *", "runs"
					case r.Readiness.RollbackMS == 0:
						back = "-"
					}
					if withState {
						name = strings.TrimSpace(name + " " + view.StateText(r.State))
					}
					row(name, r.Artifact.Short(), cmp.Or(view.ShortSHA(r.SHA), r.Image), r.At.Local().Format(time.DateTime),
						fmt.Sprintf("%d/%d", r.Readiness.Held, r.Readiness.Machines), view.Percent(int64(r.Readiness.Held), int64(r.Readiness.Machines)), byRegion(r.Readiness), back, r.Readiness.Copies.String())
				}
			})
		})
}

func noteRejected(cmd *cobra.Command, all []starling.ReleaseStatus) {
	for i := range all {
		cmd.PrintErr(view.RejectedLine(all[i].Generation.Number(), all[i].State, all[i].Rejection))
	}
}

func byRegion(r *starling.Readiness) string {
	var parts []string
	for _, h := range r.Regions {
		if h.Machines < 0 {
			parts = append(parts, h.Name+" no answer")
			continue
		}
		parts = append(parts, fmt.Sprintf("%s %d/%d", h.Name, h.Held, h.Machines))
	}
	return strings.Join(parts, ", ")
}
