package appcmd

import (
	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/view"
)

func appBuildsCommand() *cobra.Command {
	return command.API("builds [APP]", "List an app's builds, and the regions where they are ready", command.ExactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
			all, err := c.Builds(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			return a.Show(cmd, all, view.BuildColumns, func(row func(...any)) {
				for i := range all {
					row(view.BuildRow(&all[i])...)
				}
			})
		})
}
