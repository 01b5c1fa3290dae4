package appcmd

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/view"
)

func appCleanCommand() *cobra.Command {
	var region, node string
	var yes bool
	c := command.API("clean APP", "Delete the files that removed releases had written beside their code", command.ExactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
			if err := console.ConfirmAtTerminal(cmd, yes, "Permanently delete the files that were set aside for app "+args[0]+"? `starling status` names them."); err != nil {
				return err
			}
			result, err := c.CleanApp(cmd.Context(), args[0], region, node)
			if err != nil {
				return err
			}
			if a.JSON {
				err = console.PrintJSON(cmd.OutOrStdout(), result)
			} else {
				err = console.Show(cmd, fmt.Sprintf("cleaned %d of %d machines\n", result.Cleaned, result.Machines))
			}
			switch {
			case err != nil:
				return err
			case len(result.Errors) > 0:
				return fmt.Errorf("not all machines were cleaned: %s", view.OneLine(strings.Join(result.Errors, "; ")))
			case result.Cleaned < result.Machines:
				return fmt.Errorf("%d machines were not asked: name each with --node", result.Machines-result.Cleaned)
			}
			return nil
		})
	c.Flags().StringVar(&node, "node", "", "only on this machine")
	c.Flags().StringVar(&region, "region", "", "only in this region")
	c.Flags().BoolVar(&yes, "yes", false, "do not ask at a terminal")
	return c
}
