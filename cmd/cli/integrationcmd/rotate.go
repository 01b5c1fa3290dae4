package integrationcmd

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/internal/config/input"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// rotateSecretCommand returns the rotate subcommand for webhooks or sinks.
func rotateSecretCommand(short string, rotate func(*client.Client, context.Context, string, starling.SecretRotation) (*starling.RotatedSecret, error)) *cobra.Command {
	var r starling.SecretRotation
	var overlap time.Duration
	c := command.API("rotate NAME", short, command.ExactArgs(1), func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
		if cmd.Flags().Changed("overlap") {
			r.Overlap = overlap.String()
		}
		if !r.Finish {
			r.Secret = input.Word(command.EnvOf(cmd.Context())(envSecret))
		}
		out, err := rotate(c, cmd.Context(), args[0], r)
		if err != nil {
			return err
		}
		if a.JSON {
			return console.PrintJSON(cmd.OutOrStdout(), out)
		}
		text := "the old secret is no longer valid"
		if !out.OldUntil.IsZero() {
			text = "the old secret is valid until " + out.OldUntil.Format(time.DateTime+" MST")
		}
		if out.Secret != "" {
			text += "\nsecret, shown only now: " + out.Secret
		}
		_, err = fmt.Fprintln(cmd.OutOrStdout(), text)
		return err
	})
	c.Long = short + ".\nThe new secret is taken from " + envSecret + " in the environment, or else generated and printed once."
	c.Flags().DurationVar(&overlap, "overlap", starling.DefaultSecretOverlap, "how long the old secret stays valid, 0s to 30d")
	c.Flags().BoolVar(&r.Finish, "finish", false, "end the overlap now, and keep the secret")
	return c
}

// oldSecretText formats an old secret's expiry for a table.
func oldSecretText(until time.Time) string {
	if time.Now().After(until) {
		return "none"
	}
	return "until " + until.Format(time.DateTime)
}
