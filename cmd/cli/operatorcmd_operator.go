package cli

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func operatorCommand() *cobra.Command {
	generate := &cobra.Command{
		Use: "generate", Short: "Print a new gossip key", Args: exactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := fmt.Fprintln(cmd.OutOrStdout(), newGossipKey())
			return err
		},
	}
	return group("operator", "Raft, gossip and upgrades, for operators",
		upgradeCommand(), upgradeKeyCommand(),
		group("raft", "The Raft configuration",
			staleCommand("list-peers", "List the servers of the Raft configuration", exactArgs(0), listPeers),
			apiCommand("remove-peer NAME", "Remove a server from the Raft configuration", exactArgs(1),
				func(cmd *cobra.Command, c *client.Client, _ *apiFlags, args []string) error {
					return c.RemovePeer(cmd.Context(), args[0])
				}),
			apiCommand("transfer-leadership [NAME]", "Transfer leadership to the named server, or to the most up-to-date one", atMostOneArg, transferLeadership),
			recoverCommand()),
		group("autopilot", "The servers' health", staleCommand("health", "Show the servers' health as the leader sees it", exactArgs(0), serverHealth)),
		snapshotCommand(),
		group("gossip", "Manage gossip encryption", keyringCommand(generate), rotateCellCommand()),
		apiCommand("reseal", "Re-encrypt the region's secrets with the first key in seal_key_file", exactArgs(0), reseal))
}

func listPeers(cmd *cobra.Command, c *client.Client, a *apiFlags, _ []string) error {
	peers, err := c.RaftPeers(cmd.Context())
	if err != nil {
		return err
	}
	return a.show(cmd, peers, "NAME\tADDRESS\tVOTER\tLEADER\tLEVEL", func(row func(...any)) {
		for _, p := range peers {
			row(p.Name, p.Addr, p.Voter, p.Leader, p.Level)
		}
	})
}

func serverHealth(cmd *cobra.Command, c *client.Client, a *apiFlags, _ []string) error {
	h, err := c.ServerHealth(cmd.Context())
	if err != nil {
		return err
	}
	if !a.json {
		if _, err := fmt.Fprintf(cmd.OutOrStdout(), "healthy: %t; %d more may fail\n", h.Healthy, h.FailureTolerance); err != nil {
			return err
		}
	}
	return a.show(cmd, h, "NAME\tADDRESS\tGOSSIP\tVOTER\tLEADER\tHEALTHY\tCONTACT\tTERM\tINDEX\tSINCE", func(row func(...any)) {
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
	c := apiCommand("rotate-cell [CELL]", "Rotate a cell's gossip key", atMostOneArg,
		func(cmd *cobra.Command, c *client.Client, _ *apiFlags, args []string) error {
			if all == (len(args) == 1) {
				return starling.Invalidf("CELL", "specify one cell, or pass --all")
			}
			return c.RotateCells(cmd.Context(), append(args, "")[0], all)
		})
	c.Flags().BoolVar(&all, "all", false, "all cells of the region")
	return c
}
