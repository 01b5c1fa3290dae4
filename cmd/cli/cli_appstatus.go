package cli

import (
	"errors"
	"os"
	"slices"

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
	defer cmd.PrintErr(view.RevertingLine(app, s.Reverting))
	if s.Release != nil && !s.Release.Container {
		defer showWrittenFiles(cmd, c, app)
	}
	showWithoutVisitors(cmd, c, &s)
	var pending view.Undeployed
	if writesToTerminal(cmd.OutOrStdout()) {
		pending = findUndeployed(cmd.Context(), c, &s)
	}
	return errors.Join(err, showImageWarnings(cmd, c, s.Release), showAilments(cmd, c, func(x *starling.Ailment) bool {
		if pending.Secrets != nil { // an earlier release would have outdated values too
			x.Rollback = ""
		}
		return x.App == app
	}), printWarnings(notesOf(cmd), pending.Warnings(app)))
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
	if errors.Is(err, starling.ErrNotFound) { // no such app, or a server of an earlier release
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
