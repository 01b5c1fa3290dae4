package nodecmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// namedNodeCommand is a command.Regional that runs in the region of the node in its first argument.
func namedNodeCommand(use, short string, args cobra.PositionalArgs, run command.RunFunc) *cobra.Command {
	c := command.Regional(use, short, args, func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) (err error) {
		// revoke --unknown names a machine that its region does not list, so a match elsewhere is another machine.
		if len(args) > 0 && !cmd.Flags().Changed("region") && !cmd.Flags().Changed("unknown") {
			if c, err = locateNode(cmd, c, args[0]); err != nil {
				return err
			}
		}
		return run(cmd, c, a, args)
	})
	c.Flag("region").Usage = "the node's region (default: the server's, or else the only one that has this name)"
	return c
}

// locateNode returns a client for the region of a node. If no other region can have it, or the caller is refused, it
// returns c, so that the command's own request reports the error and is audited.
func locateNode(cmd *cobra.Command, c *client.Client, name string) (*client.Client, error) {
	ctx := cmd.Context()
	others, err := otherRegions(ctx, c)
	if errors.Is(err, starling.ErrUnavailable) {
		return nil, err
	} else if len(others) == 0 {
		return c, nil
	}
	_, err = c.Node(ctx, name)
	local, answered := errors.AsType[*client.Error](err)
	if !answered || !errors.Is(err, starling.ErrNotFound) {
		return c, nil
	}
	var found, failures []string
	for i, err := range askRegions(ctx, c, others, func(_ int, c *client.Client) error { _, err := c.Node(ctx, name); return err }) {
		if err == nil {
			found = append(found, others[i].Name)
		} else if !errors.Is(err, starling.ErrNotFound) {
			failures = append(failures, err.Error())
		}
	}
	for _, failure := range failures {
		console.Note(cmd, "warning: node %s was not looked up in %s", name, failure)
	}
	switch len(found) {
	case 0:
		return c, nil
	case 1:
		// A script that is repeated after its local node is gone must not reach another region's node of that name.
		if local.Removed || cmd.Name() == "revoke" || cmd.Flags().Changed("force") {
			console.Note(cmd, "region %s has a node %s: if you mean that one, add --region %[1]s", found[0], name)
			return c, nil
		}
		console.Note(cmd, "node %s is in region %s", name, found[0])
		return c.InRegion(ctx, found[0])
	}
	return nil, starling.Advise(fmt.Errorf("several regions have a node %s: %s", name, strings.Join(found, ", ")), "choose one, for example with --region %s", found[0])
}

func otherRegions(ctx context.Context, c *client.Client) ([]starling.RegionStatus, error) {
	all, err := c.Regions(ctx)
	return slices.DeleteFunc(all, func(r starling.RegionStatus) bool { return r.Local }), err
}

// askRegions calls ask concurrently for each region, and returns the errors by index. It does not wait for absent regions.
func askRegions(ctx context.Context, c *client.Client, regions []starling.RegionStatus, ask func(int, *client.Client) error) []error {
	errs := make([]error, len(regions))
	var all sync.WaitGroup
	for i, r := range regions {
		if !r.Seen && !r.Local {
			errs[i] = fmt.Errorf("region %s, which does not answer", r.Name)
			continue
		}
		all.Go(func() {
			there, err := c.InRegion(ctx, r.Name)
			if err == nil {
				err = ask(i, there)
			}
			if err != nil {
				errs[i] = fmt.Errorf("region %s: %w", r.Name, err)
			}
		})
	}
	all.Wait()
	return errs
}

// listRegionNodes prints the nodes of one region. Unless the user chose the region, it says that there are others.
func listRegionNodes(cmd *cobra.Command, c *client.Client, a *command.Flags, f starling.NodeFilter) error {
	nodes, err := c.FindNodes(cmd.Context(), f)
	if err != nil {
		return err
	}
	if err := showNodes(cmd, a, nodes); err != nil || cmd.Flags().Changed("region") {
		return err
	}
	if others, err := otherRegions(cmd.Context(), c); err != nil {
		console.Note(cmd, "cannot check for other regions: %v", err)
	} else if len(others) > 0 {
		console.Note(cmd, "this is 1 of %d regions; for the others, use starling node list --all-regions, or --region NAME", len(others)+1)
	}
	return nil
}

// listAllNodes prints the nodes of the regions that answer, and fails if the list is incomplete.
func listAllNodes(cmd *cobra.Command, c *client.Client, a *command.Flags, f starling.NodeFilter) error {
	if cmd.Flags().Changed("region") {
		return starling.Invalidf("--all-regions", "cannot be used with --region")
	}
	if err := f.Check(); err != nil {
		return err
	}
	regions, err := c.Regions(cmd.Context())
	if err != nil {
		return err
	}
	lists := make([][]starling.NodeStatus, len(regions))
	failed := errors.Join(askRegions(cmd.Context(), c, regions, func(i int, c *client.Client) (err error) {
		lists[i], err = c.FindNodes(cmd.Context(), f)
		return err
	})...)
	if err := showNodes(cmd, a, append([]starling.NodeStatus{}, slices.Concat(lists...)...)); err != nil || failed == nil {
		return err
	}
	return exit.With(exit.Failed, "the list lacks "+strings.ReplaceAll(failed.Error(), "\n", "; "))
}
