package nodecmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Server returns `starling server`.
func Server() *cobra.Command {
	return command.Group("server", "Manage a region's servers",
		membersCommand(),
		command.API("join ADDR…", "Make the server join others, by gossip address", cobra.MinimumNArgs(1),
			func(cmd *cobra.Command, c *client.Client, _ *command.Flags, args []string) error {
				n, err := c.JoinServers(cmd.Context(), args)
				if err != nil {
					return err
				}
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "joined by %d of %d\n", n, len(args))
				return err
			}),
		command.Regional("force-leave NAME", "Permanently remove a failed member", command.ExactArgs(1),
			func(cmd *cobra.Command, c *client.Client, _ *command.Flags, args []string) error {
				return c.ForceLeave(cmd.Context(), args[0])
			}),
		command.API("leave", "Permanently remove the server at --addr from its region, and stop it", command.ExactArgs(0),
			func(cmd *cobra.Command, c *client.Client, _ *command.Flags, _ []string) error {
				return c.LeaveServer(cmd.Context())
			}))
}

// membersCommand lists the servers alone: machines may be many.
func membersCommand() *cobra.Command {
	return command.Stale("members", "List the servers", command.ExactArgs(0), func(cmd *cobra.Command, c *client.Client, a *command.Flags, _ []string) error {
		nodes, err := c.FindNodes(cmd.Context(), starling.NodeFilter{Role: starling.RoleServer})
		if err != nil {
			return err
		}
		if err := showNodes(cmd, a, nodes); err != nil || a.JSON {
			return err
		}
		return warnOfExpiries(cmd, c)
	})
}

// warnOfExpiries prints expiry warnings. Its timeout is short, because the calling command must also work without a leader.
func warnOfExpiries(cmd *cobra.Command, c *client.Client) error {
	ctx, cancel := context.WithTimeout(cmd.Context(), 2*time.Second)
	defer cancel()
	all, err := c.Warnings(ctx)
	if err != nil && !errors.Is(err, starling.ErrNotFound) {
		_, err = fmt.Fprintf(cmd.ErrOrStderr(), "cannot check for expiring certificates: %v\n", err)
		return err
	}
	var lines []string
	for _, w := range all {
		if w.Kind == starling.WarningExpiry {
			lines = append(lines, view.OneLine(w.Region+": "+w.Text)+": "+view.OneLine(w.Hint))
		}
	}
	return console.PrintWarnings(cmd.OutOrStdout(), lines)
}
