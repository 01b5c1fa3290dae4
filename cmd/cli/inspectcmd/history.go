package inspectcmd

import (
	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// History returns `starling history`.
func History() *cobra.Command {
	var diff, provenance bool
	var limit int
	var before string
	c := command.API("history [APP] [FROM TO]", "Show an app's deployment history; --diff FROM TO compares two deployments or releases", cobra.ArbitraryArgs,
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
			switch {
			case diff && len(args) == 3:
				d, err := c.Diff(cmd.Context(), args[0], args[1], args[2])
				if err != nil {
					return err
				}
				if a.JSON {
					return console.PrintJSON(cmd.OutOrStdout(), d)
				}
				return console.Show(cmd, console.Style(cmd).Diff(d))
			case provenance && !diff && len(args) == 1:
				p, err := c.Provenance(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				if a.JSON {
					return console.PrintJSON(cmd.OutOrStdout(), p)
				}
				return console.Show(cmd, console.Style(cmd).Provenance(p))
			case !diff && len(args) == 1:
				all, err := c.History(cmd.Context(), args[0], before, limit)
				if err != nil {
					return err
				}
				defer noteOlderHistory(cmd, c, args[0], all, limit)
				if a.JSON {
					return console.PrintJSON(cmd.OutOrStdout(), all)
				}
				if !console.WritesToTerminal(cmd.OutOrStdout()) { // piped output stays stable
					defer cmd.PrintErr(view.RejectedReleases(all))
				}
				if !console.IsVerbose(cmd) {
					return console.Show(cmd, console.Style(cmd).HistoryTable(all))
				}
				return console.Show(cmd, console.Style(cmd).History(all))
			}
			return exit.With(exit.Usage, "expected an app; with --diff, an app and two deployments or release numbers; with --provenance, a deployment")
		})
	c.Flags().BoolVar(&diff, "diff", false, "compare two deployments or release numbers, in either order: their settings, and the commits that only one has")
	c.Flags().BoolVar(&provenance, "provenance", false, "show who built and signed a deployment's artifact, and from which source")
	c.Flags().IntVar(&limit, "limit", 20, "deployments, 1000 at most")
	c.Flags().StringVar(&before, "before", "", "list the deployments before this one")
	c.Flags().Bool("verbose", false, "show commits, approvals and changed settings, as when the output is not a terminal")
	return c
}

const defaultPageEntries = 100 // of deployments, without a limit

// noteOlderHistory says how to continue a page of history, if the limit has truncated it.
func noteOlderHistory(cmd *cobra.Command, c *client.Client, app string, page []starling.HistoryEntry, limit int) {
	if limit <= 0 {
		limit = defaultPageEntries
	}
	if len(page) < limit {
		return
	}
	last := page[len(page)-1].ID
	if older, err := c.History(cmd.Context(), app, last, 1); err != nil {
		console.Note(cmd, "cannot check for more deployments: %v", err)
	} else if len(older) > 0 {
		console.Note(cmd, "there are more deployments: starling history %s --before %s%s", app, last, command.ServerFlags(cmd))
	}
}
