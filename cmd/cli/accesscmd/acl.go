// Package accesscmd has the commands login, logout and acl.
package accesscmd

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/keyfiles"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// ACL returns `starling acl`.
func ACL() *cobra.Command {
	return command.Group("acl", "Manage tokens, sessions and permissions",
		command.API("bootstrap", "Create the cluster's first operator token, on a server's host or with the CA's key", command.ExactArgs(0), bootstrapACL),
		sessionCommand(),
		command.Group("token", "Manage API tokens", tokenCreateCommand(),
			command.API("list", "List tokens, without their secrets", command.ExactArgs(0),
				func(cmd *cobra.Command, c *client.Client, a *command.Flags, _ []string) error {
					tokens, err := c.Tokens(cmd.Context())
					if err != nil {
						return err
					}
					return a.Show(cmd, tokens, "ID\tNAME\tROLE\tREGION\tEXPIRES\tREVOKED\tNARROWED TO", func(row func(...any)) {
						for _, t := range tokens {
							expires := "never"
							if !t.ExpiresAt.IsZero() {
								expires = t.ExpiresAt.Format(time.RFC3339)
							}
							grant := "-"
							if t.Grant != nil {
								grant = t.Grant.String()
							}
							row(t.ID, t.Name, t.Role, t.Region, expires, t.Revoked, grant)
						}
					})
				}),
			tokenRevokeCommand()),
		rulesCommand(), aclCheckCommand(), aclResetCommand())
}

// bootstrapACL proves that it has the CA's key, if that lies beside the CA's certificate. On a server's host it needs none.
func bootstrapACL(cmd *cobra.Command, c *client.Client, a *command.Flags, _ []string) error {
	c = c.WithTokens(nil)
	ca, err := keyfiles.LoadCA(filepath.Dir(a.Config.CACert))
	if err != nil {
		t, refusal := c.BootstrapToken(cmd.Context())
		if errors.Is(refusal, starling.ErrForbidden) && !errors.Is(err, fs.ErrNotExist) {
			refusal = fmt.Errorf("%w (%w)", refusal, err)
		}
		return showToken(cmd, a, t, refusal)
	}
	proof, err := ca.ProvePossession(time.Now())
	if err != nil {
		return err
	}
	t, err := c.BootstrapTokenWithProof(cmd.Context(), proof)
	return showToken(cmd, a, t, err)
}

func tokenCreateCommand() *cobra.Command {
	var t starling.NewToken
	var role string
	var ttl time.Duration
	var grant func() *starling.Grant
	c := command.API("create", "Create a token; its secret is printed once", command.ExactArgs(0),
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, _ []string) error {
			t.Role, t.TTL = starling.ACLRole(role), starling.Duration(ttl)
			if !t.Role.Valid() {
				return starling.Invalidf("--role", "%q: use viewer, deployer, approver or operator", role)
			}
			given := cmd.Flags().Changed("ttl")
			if t.Grant = grant(); t.Grant != nil && !t.Grant.OnlyRoutes() && given && ttl == 0 {
				return starling.Invalidf("--ttl", "a narrowed token must expire: specify a duration of at most 3650d")
			}
			create := c.CreateTokenWithDefaultTTL
			if given {
				create = c.CreateToken
			}
			issued, err := create(cmd.Context(), t)
			switch {
			case err != nil || given || t.Grant.OnlyRoutes():
			case issued.ExpiresAt.IsZero():
				fmt.Fprintln(cmd.ErrOrStderr(), "warning: this token never expires; pass --ttl, or set server.default_token_ttl on the servers")
			default:
				fmt.Fprintf(cmd.ErrOrStderr(), "the token expires on %s; use --ttl to choose another lifetime\n", issued.ExpiresAt.Format(time.DateOnly))
			}
			return showToken(cmd, a, issued, err)
		})
	f := c.Flags()
	f.StringVar(&role, "role", "", "viewer, deployer, approver or operator")
	f.StringVar(&t.Name, "name", "", "who uses it; recorded with every change that it makes")
	f.DurationVar(&ttl, "ttl", 0, "how long it is valid; 0: until revoked (default: server.default_token_ttl, if set)")
	grant = grantFlags(c)
	return c
}

func showToken(cmd *cobra.Command, a *command.Flags, t *starling.IssuedToken, err error) error {
	if err != nil {
		return err
	}
	if a.JSON {
		return console.PrintJSON(cmd.OutOrStdout(), t)
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "token %s (%s, %s)\nsecret, shown only now: %s\n", t.ID, t.Name, t.Role, t.Secret)
	return err
}
