// Package inspectcmd has the commands that inspect apps and deployments: status, why, history, logs, job and run.
package inspectcmd

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/follow"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Status returns `starling status`.
func Status() *cobra.Command {
	var app string
	var all, timeline, check bool
	c := command.Regional("status [APP|ID]", "Show an app, a deployment, or all active deployments and problems", command.AtMostOneArg,
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
			if check {
				return checkStatus(cmd, c, a, cmp.Or(append(args, app)...))
			}
			if len(args) == 1 && !strings.HasPrefix(args[0], "d-") { // a search for an unknown deployment waits for other regions
				if err := showAppStatus(cmd, c, a, args[0], starling.ErrNotFound); !errors.Is(err, starling.ErrNotFound) {
					return err
				}
			}
			if len(args) == 1 {
				d, err := c.Deployment(cmd.Context(), args[0])
				if errors.Is(err, starling.ErrUnavailable) {
					known, serr := c.Stale().Deployment(cmd.Context(), args[0])
					if serr != nil {
						return err
					}
					fmt.Fprintf(cmd.ErrOrStderr(), "showing this server's last known state: %v\n", err)
					d, err = known, nil
				}
				if errors.Is(err, starling.ErrNotFound) {
					return showAppStatus(cmd, c, a, args[0], err)
				}
				if err != nil {
					return err
				}
				if a.JSON {
					return follow.PrintDeploymentJSON(cmd.OutOrStdout(), d)
				}
				why := follow.FailureOf(cmd, c, d)
				defer cmd.PrintErr(console.Style(cmd).FailureText(why))
				if err := errors.Join(follow.PrintResult(cmd, c, d, why), follow.ShowTraffic(cmd, c, d), console.PrintWarnings(console.Notes(cmd), d.Warnings), showAilments(cmd, c, func(x *starling.Ailment) bool { return x.Deployment == d.ID })); err != nil || !timeline {
					return err
				}
				return console.Show(cmd, view.Timeline(d, time.Now()))
			}
			return showOverview(cmd, c, a, app, all)
		})
	c.Flags().StringVar(&app, "app", "", "only deployments of this app")
	c.Flags().BoolVar(&all, "all", false, "include finished deployments")
	c.Flags().Bool("full", false, "list every active deployment and problem, as when the output is not a terminal")
	c.Flag("region").Usage = "ask this region for warnings and unhealthy apps; other regions know only the first of them"
	c.Flags().BoolVar(&check, "check", false, "exit 1 unless all machines, or those of APP, are known to run what was asked for")
	c.Flags().BoolVar(&timeline, "timeline", false, "draw a timeline of the deployment")
	console.AddVerboseFlag(c)
	return c
}
