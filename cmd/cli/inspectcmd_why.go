package cli

import (
	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/view"
)

func whyCommand() *cobra.Command {
	var machine, region string
	var chunks bool
	c := apiCommand("why [ID|APP]", "Explain what an app runs or why nothing does, what a deployment is waiting for, or what was slow", exactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *apiFlags, args []string) error {
			if machine == "" && (region != "" || chunks) {
				return &exitError{exitUsage, "--region and --chunks require a machine: specify it with --machine"}
			}
			e, err := explain(cmd.Context(), c, args[0], machine, region)
			switch {
			case err != nil:
				return err
			case a.json:
				return printJSON(cmd.OutOrStdout(), e)
			case e.Why == nil || e.Account == nil:
				return showExplained(cmd, e)
			case chunks:
				return show(cmd, outputStyle(cmd).Chunks(e.Account))
			}
			defer cmd.PrintErr(view.CPUAdvice(e.Why))
			return show(cmd, outputStyle(cmd).Account(e.Account))
		})
	c.Flags().StringVar(&machine, "machine", "", "ask this machine how the artifact came to it")
	c.Flags().StringVar(&region, "region", "", "the machine's region, where several have one of its name")
	c.Flags().BoolVar(&chunks, "chunks", false, "list each chunk with its source and bottleneck")
	return c
}

func showExplained(cmd *cobra.Command, e *explained) error {
	style, summary := outputStyle(cmd), ""
	if e.Status != nil {
		summary = style.AppWhy(e.Status, e.Summary)
	}
	if e.Why == nil {
		return show(cmd, summary)
	}
	if style.Terminal && e.Status != nil && len(e.unheard) == 0 {
		if text := view.HealthySentence(e.Why, e.Status); text != "" {
			return show(cmd, text)
		}
	}
	defer cmd.PrintErr(view.NodeNotes(e.Why) + view.CPUAdvice(e.Why) + style.FailureText(e.Why))
	return show(cmd, summary+style.Why(e.Why))
}
