package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func appListCommand() *cobra.Command {
	var wide bool
	c := apiCommand("list", "List apps", exactArgs(0), func(cmd *cobra.Command, c *client.Client, a *apiFlags, _ []string) error {
		apps, err := c.Apps(cmd.Context())
		if err != nil {
			return err
		}
		if out, ok := cmd.OutOrStdout().(*os.File); ok && !cmd.Flags().Changed("wide") {
			wide = isTerminal(out) // the columns stay unchanged for scripts
		}
		if !wide || a.json {
			return a.show(cmd, apps, "APP\tHOME\tREVISION\tTARGETS", func(row func(...any)) {
				for _, app := range apps {
					row(app.Name, view.HomeText(app), app.Revision, app.Deploy.Targets)
				}
			})
		}
		statuses := map[string]starling.AppStatus{}
		if list, err := c.AppStatuses(cmd.Context(), ""); err != nil {
			cmd.PrintErrln("warning: the apps' health is unknown:", err)
		} else {
			for _, s := range list.Apps {
				statuses[s.Name] = s
			}
		}
		return show(cmd, outputStyle(cmd).Apps(apps, statuses))
	})
	c.Flags().BoolVar(&wide, "wide", false, "also show each app's health and commit (the default on a terminal)")
	return c
}

// showAppStatus prints the status of one app. It returns notFound if there is no such app.
func showAppStatus(cmd *cobra.Command, c *client.Client, a *apiFlags, app string, notFound error) error {
	if starling.CheckName("app", app) != nil {
		return notFound
	}
	list, err := c.AppStatuses(cmd.Context(), app)
	if errors.Is(err, starling.ErrNotFound) || err == nil && !slices.ContainsFunc(list.Apps, func(s starling.AppStatus) bool { return s.Name == app }) {
		return notFound
	} else if err != nil {
		return err
	}
	s := list.Apps[0]
	if a.json {
		return printJSON(cmd.OutOrStdout(), s)
	}
	err = show(cmd, outputStyle(cmd).AppStatus(&s, list.Unheard))
	defer cmd.PrintErr(view.RevertingLine(app, s.Reverting) + view.GaveUpLine(&s))
	if s.Release != nil {
		defer showWrittenFiles(cmd, c, app)
	}
	showWithoutVisitors(cmd, c, &s)
	pending := findUndeployed(cmd.Context(), c, &s)
	err = errors.Join(err, showJobsOf(cmd, c, &s), showProcessWarnings(cmd, c, app))
	return errors.Join(err, showImageWarnings(cmd, c, s.Release), showAilments(cmd, c, func(x *starling.Ailment) bool {
		if pending.Secrets != nil { // an earlier release would have outdated values too
			x.Rollback = ""
		}
		return x.App == app
	}), printWarnings(notesOf(cmd), pending.Warnings(app)))
}

// showProcessWarnings names the app's processes that run nowhere. It is silent if the servers do not answer in time.
func showProcessWarnings(cmd *cobra.Command, c *client.Client, app string) error {
	ctx, cancel := context.WithTimeout(cmd.Context(), adviceTimeout)
	defer cancel()
	all, _ := c.Warnings(ctx)
	var texts []string
	for _, w := range all {
		if w.Kind == starling.WarningProcess && w.Subject == app {
			texts = append(texts, w.Region+": "+w.Text)
		}
	}
	return printWarnings(notesOf(cmd), texts)
}

// showImageWarnings prints the warnings of a container's release, which may be nil. It does not need the app's home.
func showImageWarnings(cmd *cobra.Command, c *client.Client, release *starling.DeploymentBrief) error {
	if release == nil || !release.Container {
		return nil
	}
	d, err := c.Stale().Deployment(cmd.Context(), release.ID)
	if err != nil {
		return printWarnings(notesOf(cmd), []string{"the image's volumes and ports were not checked: " + err.Error()})
	}
	return printWarnings(notesOf(cmd), d.Warnings)
}

// showAppProblems lists silent regions, machines that do not run the wanted release, and recent proxy errors, of one app or of all.
func showAppProblems(cmd *cobra.Command, c *client.Client, app string) error {
	list, err := c.AppStatuses(cmd.Context(), app)
	if errors.Is(err, starling.ErrNotFound) { // no such app
		return nil
	} else if err != nil {
		cmd.PrintErrln("cannot check what machines run:", err)
		return nil
	}
	if err := show(cmd, outputStyle(cmd).Divergence(list)); err != nil {
		return err
	}
	for _, s := range list.Apps {
		cmd.PrintErr(view.RevertingLine(s.Name, s.Reverting))
	}
	return show(cmd, view.ProxyErrors(list))
}

// showAilments prints the unhealthy apps that choose selects, or nothing if there are none.
func showAilments(cmd *cobra.Command, c *client.Client, choose func(*starling.Ailment) bool) error {
	all, err := c.Ailments(cmd.Context())
	if err != nil {
		_, err = fmt.Fprintf(cmd.ErrOrStderr(), "cannot check for unhealthy apps: %v\n", err)
		return err
	}
	var chosen []starling.Ailment
	for _, a := range all {
		if choose(&a) { // it may change a
			chosen = append(chosen, a)
		}
	}
	return show(cmd, outputStyle(cmd).Ailments(chosen, time.Now()))
}

// checkStatus implements `status --check` for one app, which may be deleted, or for all.
func checkStatus(cmd *cobra.Command, c *client.Client, a *apiFlags, app string) error {
	list, err := c.AppStatuses(cmd.Context(), app)
	if app != "" && errors.Is(err, starling.ErrNotFound) {
		list, err = c.AppStatuses(cmd.Context(), "")
	}
	if err != nil {
		return err
	}
	unasked := func(s starling.AppStatus) bool { return app != "" && s.Name != app }
	list.Apps, list.Deleted = slices.DeleteFunc(list.Apps, unasked), slices.DeleteFunc(list.Deleted, unasked)
	all := slices.Concat(list.Apps, list.Deleted)
	if app != "" && len(all) == 0 {
		return fmt.Errorf("app %.80q: %w", app, starling.ErrNotFound)
	}
	// A silent region may have apps that this server does not know.
	unconfirmed := func(s starling.AppStatus) bool { return s.Census == nil || !s.Census.Converged }
	failed := slices.ContainsFunc(all, unconfirmed) || app == "" && len(list.Unheard) > 0
	switch {
	case a.json:
		err = printJSON(cmd.OutOrStdout(), list)
	case failed:
		err = show(cmd, outputStyle(cmd).FailedCheck(list))
	default:
		_, err = fmt.Fprintln(cmd.OutOrStdout(), "ok: all machines run what was asked for")
	}
	if err == nil && failed {
		return &exitError{exitFailed, ""}
	}
	return err
}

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
	return show(cmd, outputStyle(cmd).Deployments(ds)+view.Blocked(ds))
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
	return show(cmd, view.ClusterWarnings(all))
}

// showObjectStore prints the region's backlog and last snapshot, or nothing if it has no store. Errors are among the warnings.
func showObjectStore(cmd *cobra.Command, c *client.Client) error {
	regions, err := c.Regions(cmd.Context())
	if err != nil {
		_, err = fmt.Fprintf(cmd.ErrOrStderr(), "cannot check for an object store: %v\n", err)
		return err
	}
	if text := view.ObjectStoreText(regions); text != "" {
		return show(cmd, "\n"+text)
	}
	return nil
}
