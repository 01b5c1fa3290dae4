package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func whyCommand() *cobra.Command {
	var machine, region string
	var chunks bool
	c := apiCommand("why [ID|APP]", "Explain what a deployment is waiting for, why an app is unhealthy, or what was slow", exactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *apiFlags, args []string) error {
			if machine == "" && (region != "" || chunks) {
				return &exitError{exitUsage, "--region and --chunks require a machine: specify it with --machine"}
			}
			w, err := whyOf(cmd.Context(), c, args[0], machine, region)
			switch {
			case err != nil:
				return err
			case a.json:
				return printJSON(cmd.OutOrStdout(), w)
			case w.Account == nil:
				now := ""
				if app := askedApp(cmd, c, args[0], w); app != nil {
					if text := view.HealthySentence(w, app); text != "" {
						return show(cmd, text)
					}
					now = outputStyle(cmd).AppHeadline(app)
				}
				defer cmd.PrintErr(view.NodeNotes(w) + view.CPUAdvice(w) + outputStyle(cmd).FailureText(w))
				return show(cmd, now+outputStyle(cmd).Why(w))
			case chunks:
				return show(cmd, outputStyle(cmd).Chunks(w.Account))
			}
			defer cmd.PrintErr(view.CPUAdvice(w))
			return show(cmd, outputStyle(cmd).Account(w.Account))
		})
	c.Flags().StringVar(&machine, "machine", "", "ask this machine how the artifact came to it")
	c.Flags().StringVar(&region, "region", "", "the machine's region, where several have one of its name")
	c.Flags().BoolVar(&chunks, "chunks", false, "list each chunk with its source and bottleneck")
	return c
}

// askedApp returns the status of an app that a person has asked about. It is nil if that is not fully known.
func askedApp(cmd *cobra.Command, c *client.Client, asked string, w *starling.Why) *starling.AppStatus {
	if asked != w.App || !writesToTerminal(cmd.OutOrStdout()) {
		return nil
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), adviceTimeout)
	defer cancel()
	list, err := c.AppStatuses(ctx, w.App)
	if err != nil || len(list.Apps) != 1 || len(list.Unheard) > 0 {
		return nil
	}
	return &list.Apps[0]
}
