package deploycmd

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/applycmd"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/follow"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Promote returns `starling promote`, which moves a release to the next environment, or a deployment to its next wave.
func Promote() *cobra.Command {
	var sub starling.Submission
	var artifact string
	var detach, all bool
	var settings applycmd.LocalSettings
	c := command.API("promote [APP] FROM TO | ID", "Promote a release to another environment, or start a deployment's next wave now", promoteArgs,
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) (err error) {
			ctx := cmd.Context()
			if len(args) == 1 {
				return act(cmd, c, a, args[0], starling.ActionPromote, starling.ActionOptions{All: all, IgnoreFreeze: sub.IgnoreFreeze})
			}
			if sub.Artifact, err = starling.ParseDigest(artifact); err != nil {
				return exit.BadInput(fmt.Errorf("--artifact: %w", err))
			}
			if sub.App, err = command.AppOfEnvironment(ctx, c, args[0], args[2]); err != nil {
				return err
			}
			if err := settings.Settle(cmd, c, a, sub.App); err != nil {
				return err
			}
			sub.PromoteFrom, sub.IdempotencyKey = args[1], cmp.Or(sub.IdempotencyKey, rand.Text())
			after := follow.EventsUntilNow(ctx, c)
			d, err := follow.Submit(cmd, a, func(ctx context.Context) (*starling.Deployment, error) { return c.Submit(ctx, sub) })
			if err != nil {
				return err
			}
			fmt.Fprintf(cmd.ErrOrStderr(), "%s: commit %s, artifact %s%s\n", d.App, cmp.Or(view.ShortSHA(d.SHA), "none"), d.Artifact.Short(), view.PromotionText(d.Promotion))
			if err := console.PrintWarnings(console.Notes(cmd), d.Warnings); err != nil {
				return err
			}
			return follow.Deployment(cmd, c, a, d, after, detach)
		})
	c.Long = c.Short + ".\n\n" + applycmd.LocalSettingsHelp
	settings.AddFlags(c)
	f := c.Flags()
	f.BoolVar(&all, "all", false, "for a deployment: skip all remaining waves")
	f.BoolVar(&sub.IgnoreFreeze, "ignore-freeze", false, "continue despite freeze windows; your name is recorded")
	f.BoolVar(&sub.SkipUnreachable, "skip-unreachable", false, skipUnreachableUsage)
	f.StringVar(&sub.SHA, "sha", "", "only if FROM runs this commit")
	f.StringVar(&artifact, "artifact", "", "only if FROM runs this artifact")
	f.IntVar(&sub.Priority, "priority", 0, "0 to 100; higher goes first")
	f.StringVar(&sub.IdempotencyKey, "idempotency-key", "", "makes a retry of this command safe")
	f.BoolVar(&detach, "detach", false, "return without waiting for the result")
	console.AddVerboseFlag(c)
	return c
}

func promoteArgs(cmd *cobra.Command, args []string) error {
	const forms = "starling promote APP FROM TO for a release, starling promote ID for a deployment's next wave"
	others := map[int][]string{1: {"sha", "artifact", "priority", "idempotency-key", "detach", "skip-unreachable", "apply", "no-apply"}, 3: {"all"}}[len(args)]
	if others == nil {
		return exit.With(exit.Usage, fmt.Sprintf("expected 1 or 3 arguments, got %d: %s", len(args), forms))
	}
	for _, name := range others {
		if cmd.Flags().Changed(name) {
			return exit.With(exit.Usage, fmt.Sprintf("--%s applies only to the other form of this command: %s", name, forms))
		}
	}
	if len(args) == 1 {
		return nil
	}
	for _, name := range []string{"sha", "artifact"} { // an unset shell variable must not disable the precondition
		if f := cmd.Flag(name); f.Changed && f.Value.String() == "" {
			return exit.With(exit.Usage, fmt.Sprintf("--%s is empty: specify the expected value, or omit the flag", name))
		}
	}
	return cmp.Or(starling.CheckName("FROM", args[1]), starling.CheckName("TO", args[2]))
}
