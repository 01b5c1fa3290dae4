// Package operatorcmd has the command operator: Raft, gossip and seal keys, and upgrades. Package snapshotcmd has
// `operator snapshot`.
package operatorcmd

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/keyfiles"
	"github.com/starlingdeploy/starling/cmd/cli/snapshotcmd"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Operator returns `starling operator`.
func Operator() *cobra.Command {
	generate := &cobra.Command{
		Use: "generate", Short: "Print a new gossip key", Args: command.ExactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := fmt.Fprintln(cmd.OutOrStdout(), keyfiles.NewGossipKey())
			return err
		},
	}
	return command.Group("operator", "Raft, gossip and upgrades, for operators",
		upgradeCommand(), upgradeKeyCommand(),
		command.Group("raft", "The Raft configuration",
			command.Stale("list-peers", "List the servers of the Raft configuration", command.ExactArgs(0), listPeers),
			command.API("remove-peer NAME", "Remove a server from the Raft configuration", command.ExactArgs(1),
				func(cmd *cobra.Command, c *client.Client, _ *command.Flags, args []string) error {
					return c.RemovePeer(cmd.Context(), args[0])
				}),
			command.API("transfer-leadership [NAME]", "Transfer leadership to the named server, or to the most up-to-date one", command.AtMostOneArg, transferLeadership),
			recoverCommand()),
		command.Group("autopilot", "The servers' health", command.Stale("health", "Show the servers' health as the leader sees it", command.ExactArgs(0), serverHealth)),
		snapshotcmd.Snapshot(),
		command.Group("gossip", "Manage gossip encryption", keyringCommand(generate), rotateCellCommand()),
		command.API("reseal", "Re-encrypt the region's secrets with the first key in seal_key_file", command.ExactArgs(0), reseal))
}

func listPeers(cmd *cobra.Command, c *client.Client, a *command.Flags, _ []string) error {
	peers, err := c.RaftPeers(cmd.Context())
	if err != nil {
		return err
	}
	return a.Show(cmd, peers, "NAME\tADDRESS\tVOTER\tLEADER\tLEVEL", func(row func(...any)) {
		for _, p := range peers {
			row(p.Name, p.Addr, p.Voter, p.Leader, p.Level)
		}
	})
}

func serverHealth(cmd *cobra.Command, c *client.Client, a *command.Flags, _ []string) error {
	h, err := c.ServerHealth(cmd.Context())
	if err != nil {
		return err
	}
	if !a.JSON {
		if _, err := fmt.Fprintf(cmd.OutOrStdout(), "healthy: %t; %d more may fail\n", h.Healthy, h.FailureTolerance); err != nil {
			return err
		}
	}
	return a.Show(cmd, h, "NAME\tADDRESS\tGOSSIP\tVOTER\tLEADER\tHEALTHY\tCONTACT\tTERM\tINDEX\tSINCE", func(row func(...any)) {
		for _, s := range h.Servers {
			contact := "never"
			if s.LastContactMS >= 0 {
				contact = (time.Duration(s.LastContactMS) * time.Millisecond).String()
			}
			since := "-" // only a leader knows
			if !s.StableSince.IsZero() {
				since = s.StableSince.Format(time.RFC3339)
			}
			row(s.Name, s.Addr, s.Status, s.Voter, s.Leader, s.Healthy, contact, s.LastTerm, s.LastIndex, since)
		}
	})
}

func rotateCellCommand() *cobra.Command {
	var all bool
	c := command.API("rotate-cell [CELL]", "Rotate a cell's gossip key", command.AtMostOneArg,
		func(cmd *cobra.Command, c *client.Client, _ *command.Flags, args []string) error {
			if all == (len(args) == 1) {
				return starling.Invalidf("CELL", "specify one cell, or pass --all")
			}
			return c.RotateCells(cmd.Context(), append(args, "")[0], all)
		})
	c.Flags().BoolVar(&all, "all", false, "all cells of the region")
	return c
}
