package inspectcmd

import (
	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/view"
)

// Why returns `starling why`.
func Why() *cobra.Command {
	var machine, region string
	var chunks bool
	c := command.API("why [ID|APP]", "Explain what an app runs or why nothing does, what a deployment is waiting for, or what was slow", command.ExactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
			if machine == "" && (region != "" || chunks) {
				return exit.With(exit.Usage, "--region and --chunks require a machine: specify it with --machine")
			}
			e, err := explain(cmd.Context(), c, args[0], machine, region)
			switch {
			case err != nil:
				return err
			case a.JSON:
				return console.PrintJSON(cmd.OutOrStdout(), e)
			case e.Why == nil || e.Account == nil:
				return showExplained(cmd, e)
			case chunks:
				return console.Show(cmd, console.Style(cmd).Chunks(e.Account))
			}
			defer cmd.PrintErr(view.CPUAdvice(e.Why))
			return console.Show(cmd, console.Style(cmd).Account(e.Account))
		})
	c.Flags().StringVar(&machine, "machine", "", "ask this machine how the artifact came to it")
	c.Flags().StringVar(&region, "region", "", "the machine's region, where several have one of its name")
	c.Flags().BoolVar(&chunks, "chunks", false, "list each chunk with its source and bottleneck")
	return c
}

func showExplained(cmd *cobra.Command, e *explained) error {
	style, summary := console.Style(cmd), ""
	if e.Status != nil {
		summary = style.AppWhy(e.Status, e.Summary)
	}
	if e.Why == nil {
		return console.Show(cmd, summary)
	}
	if style.Terminal && e.Status != nil && len(e.unheard) == 0 {
		if text := view.HealthySentence(e.Why, e.Status); text != "" {
			return console.Show(cmd, text)
		}
	}
	defer cmd.PrintErr(view.NodeNotes(e.Why) + view.CPUAdvice(e.Why) + style.FailureText(e.Why))
	return console.Show(cmd, summary+style.Why(e.Why))
}
