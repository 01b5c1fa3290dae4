package inspectcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// showAppProblems lists silent regions, machines that do not run the wanted release, and recent proxy errors, of one app or of all.
func showAppProblems(cmd *cobra.Command, c *client.Client, app string) error {
	list, err := c.AppStatuses(cmd.Context(), app)
	if errors.Is(err, starling.ErrNotFound) { // no such app
		return nil
	} else if err != nil {
		cmd.PrintErrln("cannot check what machines run:", err)
		return nil
	}
	if err := console.Show(cmd, console.Style(cmd).Divergence(list)); err != nil {
		return err
	}
	for _, s := range list.Apps {
		cmd.PrintErr(view.RevertingLine(s.Name, s.Reverting))
	}
	return console.Show(cmd, view.ProxyErrors(list))
}

// showOverview implements status without an argument: a summary on a terminal, and otherwise every item.
func showOverview(cmd *cobra.Command, c *client.Client, a *command.Flags, app string, finished bool) error {
	ds, err := statusDeployments(cmd, c, app, finished)
	if err != nil {
		return err
	}
	summarize := console.WritesToTerminal(cmd.OutOrStdout())
	if full := cmd.Flag("full"); full.Changed {
		summarize = full.Value.String() == "false"
	}
	if !summarize || finished || a.JSON {
		if err := showDeployments(cmd, a, ds); err != nil || a.JSON {
			return err
		}
	}
	if !summarize {
		return errors.Join(showAilments(cmd, c, func(x *starling.Ailment) bool { return app == "" || x.App == app }),
			showAppProblems(cmd, c, app), showObjectStore(cmd, c), listWarnings(cmd, c))
	}
	o := queryProblems(cmd, c, app)
	o.Active, o.OmitActive, o.FullCommand = ds, finished, "starling status --full"+command.ServerFlags(cmd)
	return console.Show(cmd, console.Style(cmd).Overview(o, time.Now()))
}

func showDeployments(cmd *cobra.Command, a *command.Flags, ds []*starling.Deployment) error {
	if a.JSON {
		return console.PrintJSON(cmd.OutOrStdout(), ds)
	}
	defer cmd.PrintErr(view.Blocked(ds)) // scripts read the table from standard output
	return console.Show(cmd, console.Style(cmd).Deployments(ds))
}

// queryProblems queries the cluster's problems. It reports a failed query, and continues with the others.
func queryProblems(cmd *cobra.Command, c *client.Client, app string) *view.Overview {
	report := func(what string, err error) {
		if err != nil && !errors.Is(err, starling.ErrNotFound) { // no such app
			cmd.PrintErrf("cannot check %s: %v\n", what, err)
		}
	}
	ailments, err := c.Ailments(cmd.Context())
	report("for unhealthy apps", err)
	ailments = slices.DeleteFunc(ailments, func(x starling.Ailment) bool { return app != "" && x.App != app })
	apps, err := c.AppStatuses(cmd.Context(), app)
	if report("what machines run", err); apps == nil {
		apps = &starling.AppStatusList{}
	}
	regions, err := c.Regions(cmd.Context())
	report("for broken nodes", err)
	warnings, err := c.Warnings(cmd.Context())
	report("for warnings", err)
	drained, err := c.FindNodes(cmd.Context(), starling.NodeFilter{State: string(starling.StandingDraining), Limit: view.MaxDrainedNamed + 1})
	report("for drained machines", err)
	outdated := outdatedSecretsByApp(cmd.Context(), c, apps.Apps, ailments)
	return &view.Overview{Apps: *apps, Ailments: ailments, OutdatedSecrets: outdated, Regions: regions, Warnings: warnings, Drained: drained}
}

// listWarnings prints the cluster's warnings with their hints, or nothing if there are none.
func listWarnings(cmd *cobra.Command, c *client.Client) error {
	all, err := c.Warnings(cmd.Context())
	switch {
	case err == nil && len(all) == 0:
		return nil
	case err != nil:
		_, err = fmt.Fprintf(cmd.ErrOrStderr(), "cannot check for warnings: %v\n", err)
		return err
	}
	return console.Show(cmd, view.ClusterWarnings(all))
}

// showObjectStore prints the region's backlog and last snapshot, or nothing if it has no store. Errors are among the warnings.
func showObjectStore(cmd *cobra.Command, c *client.Client) error {
	regions, err := c.Regions(cmd.Context())
	if err != nil {
		_, err = fmt.Fprintf(cmd.ErrOrStderr(), "cannot check for an object store: %v\n", err)
		return err
	}
	if text := view.ObjectStoreText(regions); text != "" {
		return console.Show(cmd, "\n"+text)
	}
	return nil
}

const recentDeployments = 50 // listed by status --all

// activeDeployments returns all active deployments that were created before the given one, if any, newest first.
func activeDeployments(ctx context.Context, c *client.Client, app, before string) ([]*starling.Deployment, error) {
	all := []*starling.Deployment{}
	for {
		page, err := c.Deployments(ctx, starling.DeploymentFilter{App: app, Active: true, Before: before, Limit: command.MaxPageEntries})
		if all = append(all, page...); err != nil || len(page) < command.MaxPageEntries {
			return all, err
		}
		before = page[len(page)-1].ID
	}
}

// statusDeployments returns the active deployments, and with finished also the newest others.
func statusDeployments(cmd *cobra.Command, c *client.Client, app string, finished bool) ([]*starling.Deployment, error) {
	if !finished {
		return activeDeployments(cmd.Context(), c, app, "")
	}
	recent, err := c.Deployments(cmd.Context(), starling.DeploymentFilter{App: app, Limit: recentDeployments + 1})
	if err != nil || len(recent) <= recentDeployments {
		return recent, err
	}
	recent = recent[:recentDeployments]
	console.Note(cmd, "showing the newest %d deployments and all active ones; starling history APP lists more", recentDeployments)
	older, err := activeDeployments(cmd.Context(), c, app, recent[len(recent)-1].ID)
	return slices.Concat(recent, older), err
}
