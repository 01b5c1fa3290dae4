package cli

import (
	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/view"
)

func appBuildsCommand() *cobra.Command {
	return apiCommand("builds [APP]", "List an app's builds, and the regions where they are ready", exactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *apiFlags, args []string) error {
			all, err := c.Builds(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			return a.show(cmd, all, view.BuildColumns, func(row func(...any)) {
				for i := range all {
					row(view.BuildRow(&all[i])...)
				}
			})
		})
}
