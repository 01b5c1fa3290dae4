package cli

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func statusCommand() *cobra.Command {
	var app string
	var all, timeline, check bool
	c := regionalCommand("status [APP|ID]", "Show an app, a deployment, or all active deployments and problems", atMostOneArg,
		func(cmd *cobra.Command, c *client.Client, a *apiFlags, args []string) error {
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
				if a.json {
					return printDeploymentJSON(cmd.OutOrStdout(), d)
				}
				why := failureOf(cmd, c, d)
				defer cmd.PrintErr(outputStyle(cmd).FailureText(why))
				if err := errors.Join(printResult(cmd, c, d, why), showTraffic(cmd, c, d), printWarnings(notesOf(cmd), d.Warnings), showAilments(cmd, c, func(x *starling.Ailment) bool { return x.Deployment == d.ID })); err != nil || !timeline {
					return err
				}
				return show(cmd, view.Timeline(d, time.Now()))
			}
			return showOverview(cmd, c, a, app, all)
		})
	c.Flags().StringVar(&app, "app", "", "only deployments of this app")
	c.Flags().BoolVar(&all, "all", false, "include finished deployments")
	c.Flags().Bool("full", false, "list every active deployment and problem, as when the output is not a terminal")
	c.Flag("region").Usage = "ask this region for warnings and unhealthy apps; other regions know only the first of them"
	c.Flags().BoolVar(&check, "check", false, "exit 1 unless all machines, or those of APP, are known to run what was asked for")
	c.Flags().BoolVar(&timeline, "timeline", false, "draw a timeline of the deployment")
	addVerboseFlag(c)
	return c
}
