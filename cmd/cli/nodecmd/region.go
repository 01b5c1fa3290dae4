package nodecmd

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Region returns `starling region`.
func Region() *cobra.Command {
	return command.Group("region", "Regions",
		command.API("list", "List regions as this server sees them", command.ExactArgs(0),
			func(cmd *cobra.Command, c *client.Client, a *command.Flags, _ []string) error {
				regions, err := c.Regions(cmd.Context())
				if err != nil {
					return err
				}
				return a.Show(cmd, regions, "REGION\tHERE\tLEADER\tSERVERS\tCACHES\tWORKERS\tMACHINES\tSEEN\tAPPS TAKEN BY", func(row func(...any)) {
					for i := range regions {
						r, machines := &regions[i], "?"
						if r.Machines >= 0 {
							machines = fmt.Sprint(r.Machines)
						}
						row(r.Name, r.Local, r.Leader, len(r.Servers), r.Caches, r.Workers, machines, r.Seen, takenText(r))
					}
				})
			}),
		command.API("show REGION", "Show a region's apps and takeover; its own servers also list the deployments that were lost", command.ExactArgs(1), showRegion),
		takeoverCommand(),
		command.API("remove REGION", "Remove a region that is gone, and revoke the tokens that it created", command.ExactArgs(1),
			func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
				removed, err := c.RemoveRegion(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				if a.JSON {
					return console.PrintJSON(cmd.OutOrStdout(), removed)
				}
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "region %s is removed, and its tokens are revoked in the remaining regions\nerase its servers: if they start again, they accept those tokens until they reach another region\n", removed.Name)
				return err
			}))
}

// takenText says who took over a region's apps and how that stands.
func takenText(r *starling.RegionStatus) string {
	t := r.Takeover
	switch {
	case t == nil || t.From == t.To:
		return ""
	case t.Stage == starling.TakeoverBegun:
		return fmt.Sprintf("%s (epoch %d, moving)", t.To, t.Epoch)
	case r.Lost:
		return fmt.Sprintf("%s (epoch %d, lost)", t.To, t.Epoch)
	case r.Refounded:
		return fmt.Sprintf("%s (epoch %d, founded again)", t.To, t.Epoch)
	}
	return fmt.Sprintf("%s (epoch %d, returned)", t.To, t.Epoch)
}

func showRegion(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
	r, err := c.Region(cmd.Context(), args[0])
	if err != nil {
		return err
	}
	out := cmd.OutOrStdout()
	if a.JSON {
		return console.PrintJSON(out, r)
	}
	fmt.Fprintf(out, "region %s: %d servers, seen %v\napps homed there: %s\n", r.Name, len(r.Servers), r.Seen || r.Local, strings.Join(r.Apps, ", "))
	if t := r.Takeover; t != nil {
		how := "ordered by " + t.Actor
		if len(t.Votes) > 0 {
			how = "with the votes of " + strings.Join(t.Votes, ", ")
		}
		stage := string(t.Stage)
		if r.Refounded && !r.Lost {
			stage = "founded again"
		}
		fmt.Fprintf(out, "taken over by %s at epoch %d, %s; %s on %s\n", t.To, t.Epoch, how, stage, t.At.Format(time.RFC3339))
	}
	if len(r.Unseen) == 0 {
		return nil
	}
	fmt.Fprintln(out, "changes that no other region had seen when its apps were taken over:")
	return console.PrintTable(out, "EPOCH\tKIND\tAPP\tID\tWHAT BECAME OF IT", func(row func(...any)) {
		for _, u := range r.Unseen {
			row(u.Epoch, u.Kind, u.App, u.ID, u.Detail)
		}
	})
}

func takeoverCommand() *cobra.Command {
	var force bool
	cmd := command.API("takeover REGION", "Make this server's region the home of a lost region's apps", command.ExactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
			t, err := c.TakeOver(cmd.Context(), args[0], force)
			if err != nil {
				return err
			}
			if a.JSON {
				return console.PrintJSON(cmd.OutOrStdout(), t)
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "region %s is now the home of the apps from %s, at epoch %d (%s)\n", t.To, t.From, t.Epoch, t.Stage)
			return err
		})
	cmd.Flags().BoolVar(&force, "force", false, "even if the region is still reachable, or another region has newer data from it")
	return cmd
}
