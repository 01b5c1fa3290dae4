package accesscmd

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func sessionCommand() *cobra.Command {
	var which starling.SessionChoice
	revoke := command.API("revoke [ID]", "Revoke a session, or all sessions of a person", command.AtMostOneArg, func(cmd *cobra.Command, api *client.Client, a *command.Flags, args []string) error {
		if len(args) > 0 {
			which.ID = args[0]
		}
		if err := api.RevokeSessions(cmd.Context(), which); err != nil {
			return err
		}
		return a.Show(cmd, which, "REVOKED", func(row func(...any)) { row(which.ID + which.Person) })
	})
	revoke.Flags().StringVar(&which.Person, "person", "", "exact name of the person whose sessions to revoke")
	return command.Group("session", "Manage the sessions of people and CI jobs", revoke)
}

func tokenRevokeCommand() *cobra.Command {
	var yes, onlyCopy bool
	c := command.API("revoke ID", "Revoke a token immediately", command.ExactArgs(1), func(cmd *cobra.Command, c *client.Client, _ *command.Flags, args []string) error {
		if onlyCopy {
			return c.RevokeTokenCopy(cmd.Context(), args[0])
		}
		if !yes {
			tokens, err := c.Tokens(cmd.Context())
			if err != nil {
				return err
			}
			if !starling.LastOperator(tokens, args[0], time.Now()) {
				return c.RevokeToken(cmd.Context(), args[0])
			}
			if err := console.AskConfirmation(cmd, args[0]+" is the last operator token. Without it, a new one can only be created with starling acl reset on a server. Revoke it?"); err != nil {
				return err
			}
		}
		return c.RevokeLastToken(cmd.Context(), args[0])
	})
	c.Flags().BoolVar(&yes, "yes", false, "do not ask, even if it is the last operator token")
	c.Flags().BoolVar(&onlyCopy, "copy", false, "revoke this region's copy of another region's token, which stays valid elsewhere")
	return c
}
