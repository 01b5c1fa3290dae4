package deploycmd

import (
	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/follow"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Action returns the command that pauses, resumes, cancels or aborts a deployment.
func Action(action starling.Action, short string) *cobra.Command {
	var o starling.ActionOptions
	c := command.API(string(action)+" ID", short, command.ExactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
			return act(cmd, c, a, args[0], action, o)
		})
	console.AddVerboseFlag(c)
	f := c.Flags()
	if action == starling.ActionResume {
		f.StringVar(&o.IgnoreMetrics, "ignore-metrics", "", "continue without canary analysis, and record this `reason`")
	}
	switch action {
	case starling.ActionResume:
		f.BoolVar(&o.IgnoreFreeze, "ignore-freeze", false, "continue despite freeze windows; your name is recorded")
	case starling.ActionCancel, starling.ActionAbort:
		f.StringVar(&o.Reason, "reason", "", "reason to record")
	}
	return c
}

func act(cmd *cobra.Command, c *client.Client, a *command.Flags, id string, action starling.Action, o starling.ActionOptions) error {
	d, err := c.ActWith(cmd.Context(), id, action, o)
	if err != nil {
		return err
	}
	if a.JSON {
		return follow.PrintDeploymentJSON(cmd.OutOrStdout(), d)
	}
	return console.Show(cmd, console.Style(cmd).Acted(d))
}
