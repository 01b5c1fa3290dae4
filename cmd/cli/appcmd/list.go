package appcmd

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func appListCommand() *cobra.Command {
	var wide bool
	c := command.API("list", "List apps", command.ExactArgs(0), func(cmd *cobra.Command, c *client.Client, a *command.Flags, _ []string) error {
		apps, err := c.Apps(cmd.Context())
		if err != nil {
			return err
		}
		if out, ok := cmd.OutOrStdout().(*os.File); ok && !cmd.Flags().Changed("wide") {
			wide = console.IsTerminal(out) // the columns stay unchanged for scripts
		}
		if !wide || a.JSON {
			return a.Show(cmd, apps, "APP\tHOME\tREVISION\tTARGETS", func(row func(...any)) {
				for _, app := range apps {
					row(app.Name, view.HomeText(app), app.Revision, app.Deploy.Targets)
				}
			})
		}
		statuses := map[string]starling.AppStatus{}
		if list, err := c.AppStatuses(cmd.Context(), ""); err != nil {
			cmd.PrintErrln("warning: the apps' health is unknown:", err)
		} else {
			for _, s := range list.Apps {
				statuses[s.Name] = s
			}
		}
		return console.Show(cmd, console.Style(cmd).Apps(apps, statuses))
	})
	c.Flags().BoolVar(&wide, "wide", false, "also show each app's health and commit (the default on a terminal)")
	return c
}
