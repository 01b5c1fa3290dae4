package appcmd

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func appEnvironmentsCommand() *cobra.Command {
	return command.API("environments [APP]", "Show what each environment runs, and the commits between them", command.ExactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
			all, err := c.Environments(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			return a.Show(cmd, all, "ENVIRONMENT\tAPP\tRELEASE\tSHA\tARTIFACT\tSTANDS\tPROVEN", func(row func(...any)) {
				for i := range all {
					e := &all[i]
					number, sha, artifact, proven := "-", "-", "-", "yes"
					if r := e.Release; r != nil {
						number, sha, artifact = fmt.Sprint(r.Number), cmp.Or(view.ShortSHA(r.SHA), "-"), r.Artifact.Short()
					}
					if e.Unproven != "" {
						proven = "no: " + e.Unproven
					}
					row(e.Name, e.App, number, sha, artifact, relationText(e), proven)
				}
			})
		})
}

func relationText(e *starling.EnvironmentStatus) string {
	words := map[starling.Relation]string{
		starling.RelationSame: "same as ", starling.RelationBehind: "behind ", starling.RelationAhead: "ahead of ", starling.RelationApart: "apart from ",
	}
	switch l := e.Commits; {
	case e.Relation == "":
		return "-"
	case l == nil:
		return words[e.Relation] + e.Follows
	case len(l.Commits)+l.Omitted == 1:
		return "1 commit " + words[e.Relation] + e.Follows
	default:
		return fmt.Sprintf("%d commits %s%s", len(l.Commits)+l.Omitted, words[e.Relation], e.Follows)
	}
}
