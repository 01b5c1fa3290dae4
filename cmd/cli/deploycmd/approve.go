package deploycmd

import (
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/follow"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Approve returns `starling approve`.
func Approve() *cobra.Command {
	var hash, reason string
	c := command.API("approve ID", "Approve a deployment; on a terminal, shows its plan and asks first", command.ExactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
			plan, err := starling.ParseDigest(hash)
			if err != nil {
				return exit.With(exit.Usage, "--plan: "+err.Error())
			}
			if stderr, ok := cmd.ErrOrStderr().(*os.File); ok && plan.IsZero() && console.TerminalOf(cmd.InOrStdin()) != nil && console.IsTerminal(stderr) {
				p, err := c.DeploymentPlan(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				if err := confirmPlan(cmd.ErrOrStderr(), cmdline.Stdin(cmd), p); err != nil {
					return err
				}
				plan = p.ID
			}
			var d *starling.Deployment
			if cmd.Flags().Changed("emergency") {
				d, err = c.Emergency(cmd.Context(), args[0], plan, reason)
			} else {
				d, err = c.Approve(cmd.Context(), args[0], plan)
			}
			if err != nil {
				return err
			}
			if a.JSON {
				return follow.PrintDeploymentJSON(cmd.OutOrStdout(), d)
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s is %s\n%s", d.ID, d.Phase, view.ApprovalLines(d))
			return err
		})
	c.Flags().StringVar(&hash, "plan", "", "hash of the plan that you reviewed; fails if the plan has changed")
	c.Flags().StringVar(&reason, "emergency", "", "roll out without the missing approvals, and record this `reason`")
	return c
}

// confirmPlan shows a plan and asks; an error if the answer is no.
func confirmPlan(w io.Writer, in io.Reader, p *starling.Plan) error {
	if err := console.Write(w, console.StyleOf(w).Plan(p)); err != nil {
		return err
	}
	if yes, err := console.AskYesNo(w, in, "\nlet "+p.Deployment+" roll out?"); yes || err != nil {
		return err
	}
	return exit.With(exit.Cancelled, "not approved")
}
