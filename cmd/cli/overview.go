package cli

import (
	"errors"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// showOverview implements status without an argument: a summary on a terminal, and otherwise every item.
func showOverview(cmd *cobra.Command, c *client.Client, a *apiFlags, app string, finished bool) error {
	ds, err := statusDeployments(cmd, c, app, finished)
	if err != nil {
		return err
	}
	summarize := writesToTerminal(cmd.OutOrStdout())
	if full := cmd.Flag("full"); full.Changed {
		summarize = full.Value.String() == "false"
	}
	if !summarize || finished || a.json {
		if err := showDeployments(cmd, a, ds); err != nil || a.json {
			return err
		}
	}
	if !summarize {
		return errors.Join(showAilments(cmd, c, func(x *starling.Ailment) bool { return app == "" || x.App == app }),
			showAppProblems(cmd, c, app), showObjectStore(cmd, c), listWarnings(cmd, c))
	}
	o := queryProblems(cmd, c, app)
	o.Active, o.OmitActive, o.FullCommand = ds, finished, "starling status --full"+serverFlags(cmd)
	return show(cmd, outputStyle(cmd).Overview(o, time.Now()))
}

func showDeployments(cmd *cobra.Command, a *apiFlags, ds []*starling.Deployment) error {
	if a.json {
		return printJSON(cmd.OutOrStdout(), ds)
	}
	return show(cmd, outputStyle(cmd).Deployments(ds))
}

// queryProblems queries the cluster's problems. It reports a failed query, and continues with the others.
func queryProblems(cmd *cobra.Command, c *client.Client, app string) *view.Overview {
	report := func(what string, err error) {
		if err != nil && !errors.Is(err, starling.ErrNotFound) { // servers of earlier releases lack some routes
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
