package cli

import (
	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func actionCommand(action starling.Action, short string) *cobra.Command {
	var o starling.ActionOptions
	c := apiCommand(string(action)+" ID", short, exactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *apiFlags, args []string) error {
			return act(cmd, c, a, args[0], action, o)
		})
	addVerboseFlag(c)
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

func act(cmd *cobra.Command, c *client.Client, a *apiFlags, id string, action starling.Action, o starling.ActionOptions) error {
	d, err := c.ActWith(cmd.Context(), id, action, o)
	if err != nil {
		return err
	}
	if a.json {
		return printDeploymentJSON(cmd.OutOrStdout(), d)
	}
	return show(cmd, outputStyle(cmd).Acted(d))
}
