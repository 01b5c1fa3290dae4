package deploycmd

import (
	"context"
	"crypto/rand"
	"errors"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/follow"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/internal/rollout/rollbackdiff"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Rollback returns `starling rollback`.
func Rollback() *cobra.Command {
	var o starling.RollbackOptions
	var detach, dryRun bool
	c := command.API("rollback [APP]", "Roll back to an earlier release", command.ExactArgs(1),
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
			if dryRun {
				return showRollbackPlan(cmd, c, a, args[0], o)
			}
			key := rand.Text()
			after := follow.EventsUntilNow(cmd.Context(), c)
			d, err := follow.Submit(cmd, a, func(ctx context.Context) (*starling.Deployment, error) {
				return c.RollbackWith(ctx, args[0], o, key)
			})
			if err != nil {
				return err
			}
			if a.JSON {
				err = console.PrintWarnings(console.Notes(cmd), d.Warnings)
			} else {
				err = console.Write(cmd.ErrOrStderr(), view.RollbackSubmitted(d)+restoredText(cmd, c, d))
			}
			if err != nil {
				return err
			}
			return follow.Deployment(cmd, c, a, d, after, detach)
		})
	f := c.Flags()
	f.BoolVar(&o.SkipHooks, "skip-hooks", false, "run none of that release's hooks, on workers or on machines")
	f.StringVar((*string)(&o.Secrets), "secrets", "", "which values of secrets to use: current, or release for that release's (needed if one has been replaced)")
	f.Uint64Var(&o.To, "to", 0, "release number, as starling app show lists them (default: the previous release)")
	f.BoolVar(&o.AtOnce, "at-once", false, "switch all machines together, ignoring max_unavailable and deregister_delay")
	f.BoolVar(&dryRun, "dry-run", false, "show which release, settings and secrets would be restored, and change nothing")
	f.BoolVar(&detach, "detach", false, "return without waiting for the result")
	console.AddVerboseFlag(c)
	return c
}

func showRollbackPlan(cmd *cobra.Command, c *client.Client, a *command.Flags, app string, o starling.RollbackOptions) error {
	p, err := c.RollbackPlan(cmd.Context(), app, o)
	if err != nil {
		return err
	}
	if a.JSON {
		return console.PrintJSON(cmd.OutOrStdout(), p)
	}
	style := console.Style(cmd)
	if !style.Terminal { // piped output stays stable
		cmd.PrintErr(view.StateLine(p.To, p.RestoredState))
	}
	return errors.Join(console.Show(cmd, style.RollbackPlan(p)), console.PrintWarnings(console.Notes(cmd), p.Warnings))
}

// restoredText tells a terminal what a rollback restores. It follows the submission, so it cannot delay or prevent that.
func restoredText(cmd *cobra.Command, c *client.Client, d *starling.Deployment) string {
	style := console.StyleOf(cmd.ErrOrStderr())
	if !style.Terminal || d.Rollback == nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), command.AdviceTimeout)
	defer cancel()
	from, err := c.Deployment(ctx, d.Rollback.From.Deployment)
	if err != nil {
		return view.Warnings([]string{"cannot show which settings and secrets go back: " + err.Error()})
	}
	return style.Restored(rollbackdiff.Settings(from, d), rollbackdiff.Secrets(from, d))
}
