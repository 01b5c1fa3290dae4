package completion

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func regionNames(ctx context.Context, c *client.Client, _ string) (names []cobra.Completion, err error) {
	regions, err := c.Regions(ctx)
	for _, r := range regions {
		names = append(names, r.Name)
	}
	return names, err
}

func artifactDigests(ctx context.Context, c *client.Client, _ string) (names []cobra.Completion, err error) {
	all, err := c.Artifacts(ctx)
	for _, a := range all {
		names = append(names, cobra.CompletionWithDesc(a.Digest.String(), a.App+" "+view.ShortSHA(a.SHA)))
	}
	return names, err
}

func deploymentIDs(f starling.DeploymentFilter) lister {
	f.Limit = maxCompletions
	return func(ctx context.Context, c *client.Client, _ string) (names []cobra.Completion, err error) {
		all, err := c.Deployments(ctx, f)
		for _, d := range all {
			names = append(names, cobra.CompletionWithDesc(d.ID, fmt.Sprintf("%s %s %s", d.App, d.Phase, view.ShortSHA(d.SHA))))
		}
		return names, err
	}
}

// machineNames reads one page of the region's machines, from just before the prefix on.
func machineNames(ctx context.Context, c *client.Client, prefix string) (names []cobra.Completion, err error) {
	f := starling.NodeFilter{Role: starling.RoleMachine, Limit: maxCompletions}
	if last := len(prefix) - 1; last >= 0 {
		f.After = prefix[:last] + string(rune(prefix[last]-1)) + "~"
	}
	nodes, err := c.FindNodes(ctx, f)
	for _, n := range nodes {
		names = append(names, n.Name)
	}
	if len(names) == maxCompletions && strings.HasPrefix(names[len(names)-1], prefix) {
		names = append(names, prefix+"...") // keeps the shell from completing a prefix that only this page shares
	}
	return names, err
}

// environmentNames completes the environments of a family; "": of all.
func environmentNames(family string) lister {
	return func(ctx context.Context, c *client.Client, _ string) (names []cobra.Completion, err error) {
		apps, err := c.Apps(ctx)
		for _, a := range apps {
			if e := a.Environment; e != nil && (family == "" || e.Family == family) && !slices.Contains(names, e.Name) {
				names = append(names, e.Name)
			}
		}
		return names, err
	}
}
