// Package nodecmd has the commands for the parts of a running cluster: node, cell, server and region.
package nodecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/agentcmd"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const nodeColumns = "NAME\tREGION\tZONE\tRACK\tROLES\tADDRESS\tALIVE\tCELL\tSTANDING\tRUNS\tPROBLEM\tVERSION"

// Node returns `starling node`.
func Node() *cobra.Command {
	return command.Group("node", "Manage a region's servers, caches, workers and machines",
		nodeListCommand(), nodeStatusCommand(),
		nodeDrainCommand(),
		namedNodeCommand("undrain NAME", "Let a drained machine run its apps again, or a worker take jobs", command.ExactArgs(1),
			func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
				m, err := c.DrainNode(cmd.Context(), args[0], true)
				if err != nil {
					return err
				}
				return showStanding(cmd, a, m)
			}),
		nodeCordonCommand(),
		nodeRevokeCommand(),
		nodeRemoveCommand(), agentcmd.WaitReady(),
		command.Group("token", "Manage the join tokens that machines use to enrol", joinTokenCreateCommand(),
			command.Regional("list", "List join tokens, without their secrets", command.ExactArgs(0), listJoinTokens),
			command.Regional("revoke ID", "Revoke a join token; machines that enrolled with it are not affected", command.ExactArgs(1),
				func(cmd *cobra.Command, c *client.Client, _ *command.Flags, args []string) error {
					return c.RevokeJoinToken(cmd.Context(), args[0])
				})))
}

func nodeListCommand() *cobra.Command {
	var f starling.NodeFilter
	var role string
	var allRegions bool
	c := command.Regional("list", "List the members of a region and its machines", command.ExactArgs(0),
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, _ []string) error {
			f.Role = starling.Role(role)
			if allRegions {
				return listAllNodes(cmd, c, a, f)
			}
			return listRegionNodes(cmd, c, a, f)
		})
	flags := c.Flags()
	flags.BoolVar(&allRegions, "all-regions", false, "list the nodes of all regions; exit 1 if a region does not answer")
	flags.StringVar(&f.Cell, "cell", "", "machines of this cell only")
	flags.StringVar(&f.Zone, "zone", "", "of this zone only")
	flags.StringVar(&f.State, "state", "", "alive, dead, broken, active, draining or revoked")
	flags.StringVar(&role, "role", "", "server, cache, worker or machine")
	return c
}

func showNodes(cmd *cobra.Command, a *command.Flags, nodes []starling.NodeStatus) error {
	return a.Show(cmd, nodes, nodeColumns, func(row func(...any)) {
		for _, n := range nodes {
			var roles, runs []string
			for _, r := range n.Roles {
				roles = append(roles, string(r))
			}
			for _, app := range slices.Sorted(maps.Keys(n.Running)) {
				runs = append(runs, app+"@"+n.Running[app].Short())
			}
			if len(runs) > 1 && console.WritesToTerminal(cmd.OutOrStdout()) {
				runs = []string{view.AppsText(slices.Sorted(maps.Keys(n.Running)))}
			}
			var alive any = n.Alive
			if n.NotKnownYet {
				alive = "unknown"
			}
			row(n.Name, n.Region, n.Zone, n.Rack, strings.Join(roles, ","), n.Addr, alive, n.Cell, shownStanding(n.Standing, n.Cordoned), strings.Join(runs, " "), n.Problem, n.Version)
		}
	})
}

func nodeStatusCommand() *cobra.Command {
	return namedNodeCommand("status [NAME]", "Show a node, or list all with what they run", command.AtMostOneArg,
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
			if len(args) == 0 {
				return listRegionNodes(cmd, c, a, starling.NodeFilter{})
			}
			d, err := c.Node(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			return showNode(cmd, a, d)
		})
}

func showNode(cmd *cobra.Command, a *command.Flags, d *starling.NodeDetail) error {
	if a.JSON {
		return console.PrintJSON(cmd.OutOrStdout(), d)
	}
	if err := showNodes(cmd, a, []starling.NodeStatus{d.NodeStatus}); err != nil {
		return err
	}
	out := cmd.OutOrStdout()
	if m := d.Machine; m != nil {
		by := "a certificate made by hand"
		if m.Token != "" {
			by = "join token " + m.Token
		}
		if m.Ephemeral() {
			by += fmt.Sprintf(" (ephemeral: removed after %s of absence)", m.RemoveAfter)
		}
		if _, err := fmt.Fprintf(out, "\nenrolled %s with %s; gossips at %s; tags %s\n", m.EnrolledAt.Format(time.RFC3339), by, cmp.Or(m.Gossip, "?"), tagText(m.Tags)); err != nil {
			return err
		}
	}
	if w := d.Worker; w != nil && (w.Standing != starling.StandingActive || console.WritesToTerminal(out)) {
		if _, err := fmt.Fprintf(out, "\n%s; tags %s\n", view.WorkerJobs(w.Jobs), tagText(d.Tags)); err != nil {
			return err
		}
	}
	if d.Unasked != "" {
		if _, err := fmt.Fprintf(out, "failed to query its cell: %s\n", d.Unasked); err != nil {
			return err
		}
	}
	if len(d.Reports) == 0 {
		return nil
	}
	return a.Show(cmd, d.Reports, "APP\tRELEASE\tSTATE\tRUNNING\tCHUNKS\tREASON", func(row func(...any)) {
		for _, r := range d.Reports {
			state := string(r.State)
			if r.Leaving && r.State == starling.MachineHealthy {
				state = "stopped"
			}
			row(r.App, r.Generation.Number(), state, r.Running.Short(), fmt.Sprintf("%d of %d", r.ChunksDone, r.ChunksTotal), r.Reason)
		}
	})
}

func tagText(tags map[string]string) string {
	parts := []string{}
	for _, k := range slices.Sorted(maps.Keys(tags)) {
		parts = append(parts, k+"="+tags[k])
	}
	return cmp.Or(strings.Join(parts, ","), "none")
}

// standingCommand is a change of what the region makes of a machine; --off takes it back.
func standingCommand(verb, short string, set func(*client.Client, context.Context, string, bool) (*starling.Machine, error)) *cobra.Command {
	var off bool
	c := namedNodeCommand(verb+" NAME", short, command.ExactArgs(1), func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
		m, err := set(c, cmd.Context(), args[0], off)
		if err != nil {
			return err
		}
		return showStanding(cmd, a, m)
	})
	c.Flags().BoolVar(&off, "off", false, "undo it")
	return c
}

func shownStanding(s starling.Standing, cordoned bool) starling.Standing {
	if cordoned {
		return "cordoned"
	}
	return s
}

func showStanding(cmd *cobra.Command, a *command.Flags, m *starling.Machine) error {
	if a.JSON {
		return console.PrintJSON(cmd.OutOrStdout(), m)
	}
	role := starling.RoleMachine
	if m.Worker {
		role = starling.RoleWorker
	}
	_, err := fmt.Fprintf(cmd.OutOrStdout(), "%s %s is %s\n", role, m.Name, shownStanding(m.Standing, m.Cordoned))
	return err
}

func nodeRevokeCommand() *cobra.Command {
	var unknown bool
	c := standingCommand("revoke", "Revoke a machine's certificates",
		func(c *client.Client, ctx context.Context, name string, off bool) (*starling.Machine, error) {
			switch {
			case unknown && off:
				return nil, starling.Invalidf("--unknown", "goes without --off")
			case unknown:
				return c.RevokeUnknownNode(ctx, name)
			}
			m, err := c.RevokeNode(ctx, name, off)
			if errors.Is(err, starling.ErrNotFound) && !off {
				err = fmt.Errorf("%w; to block a machine that was removed, add --unknown", err)
			}
			return m, err
		})
	c.Flags().BoolVar(&unknown, "unknown", false, "revoke a name that is not listed: a removed machine, or a manually issued certificate")
	return c
}

func nodeRemoveCommand() *cobra.Command {
	var force bool
	var many starling.NodeRemoval
	c := namedNodeCommand("remove NAME", "Remove a machine that is gone, or all that match --selector; a running machine registers again", command.AtMostOneArg,
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
			switch {
			case len(args) == 1 && many == starling.NodeRemoval{}:
				return c.RemoveNode(cmd.Context(), args[0], force)
			case len(args) == 1 || many.Selector == "" || force:
				return starling.Invalidf("NAME", "give either a name, optionally with --force, or --selector, optionally with --dry-run")
			}
			names, err := c.RemoveNodes(cmd.Context(), many)
			if err != nil {
				return err
			}
			heading := "REMOVED"
			if many.DryRun {
				heading = "WOULD REMOVE"
			}
			return a.Show(cmd, names, heading, func(row func(...any)) {
				for _, name := range names {
					row(name)
				}
			})
		})
	c.Flags().BoolVar(&force, "force", false, "remove a revoked machine too; its old certificates become valid again until they expire")
	c.Flags().StringVar(&many.Selector, "selector", "", "remove the machines that match, such as 'role == web', and are neither alive nor revoked")
	c.Flags().BoolVar(&many.DryRun, "dry-run", false, "with --selector: only list the machines")
	return c
}
