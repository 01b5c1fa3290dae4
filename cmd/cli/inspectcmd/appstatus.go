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
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/follow"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// showAppStatus prints the status of one app. It returns notFound if there is no such app.
func showAppStatus(cmd *cobra.Command, c *client.Client, a *command.Flags, app string, notFound error) error {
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
	if a.JSON {
		return console.PrintJSON(cmd.OutOrStdout(), s)
	}
	err = console.Show(cmd, console.Style(cmd).AppStatus(&s, list.Unheard))
	defer cmd.PrintErr(view.RevertingLine(app, s.Reverting) + view.GaveUpLine(&s))
	if s.Release != nil {
		defer follow.ShowWrittenFiles(cmd, c, app)
	}
	showWithoutVisitors(cmd, c, &s)
	pending := findUndeployed(cmd.Context(), c, &s)
	err = errors.Join(err, showJobsOf(cmd, c, &s), showProcessWarnings(cmd, c, app))
	return errors.Join(err, showImageWarnings(cmd, c, s.Release), showAilments(cmd, c, func(x *starling.Ailment) bool {
		if pending.Secrets != nil { // an earlier release would have outdated values too
			x.Rollback = ""
		}
		return x.App == app
	}), console.PrintWarnings(console.Notes(cmd), pending.Warnings(app)))
}

// showProcessWarnings names the app's processes that run nowhere. It is silent if the servers do not answer in time.
func showProcessWarnings(cmd *cobra.Command, c *client.Client, app string) error {
	ctx, cancel := context.WithTimeout(cmd.Context(), command.AdviceTimeout)
	defer cancel()
	all, _ := c.Warnings(ctx)
	var texts []string
	for _, w := range all {
		if w.Kind == starling.WarningProcess && w.Subject == app {
			texts = append(texts, w.Region+": "+w.Text)
		}
	}
	return console.PrintWarnings(console.Notes(cmd), texts)
}

// showImageWarnings prints the warnings of a container's release, which may be nil. It does not need the app's home.
func showImageWarnings(cmd *cobra.Command, c *client.Client, release *starling.DeploymentBrief) error {
	if release == nil || !release.Container {
		return nil
	}
	d, err := c.Stale().Deployment(cmd.Context(), release.ID)
	if err != nil {
		return console.PrintWarnings(console.Notes(cmd), []string{"the image's volumes and ports were not checked: " + err.Error()})
	}
	return console.PrintWarnings(console.Notes(cmd), d.Warnings)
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
	return console.Show(cmd, console.Style(cmd).Ailments(chosen, time.Now()))
}

// checkStatus implements `status --check` for one app, which may be deleted, or for all.
func checkStatus(cmd *cobra.Command, c *client.Client, a *command.Flags, app string) error {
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
	case a.JSON:
		err = console.PrintJSON(cmd.OutOrStdout(), list)
	case failed:
		err = console.Show(cmd, console.Style(cmd).FailedCheck(list))
	default:
		_, err = fmt.Fprintln(cmd.OutOrStdout(), "ok: all machines run what was asked for")
	}
	if err == nil && failed {
		return exit.With(exit.Failed, "")
	}
	return err
}

// showWithoutVisitors names the machines whose health does not show why they get no visitors.
func showWithoutVisitors(cmd *cobra.Command, c *client.Client, s *starling.AppStatus) {
	if s.Release == nil || s.Census == nil || s.Census.Total > follow.MaxListedMachines || s.Census.Unknown > 0 {
		return
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), time.Second)
	defer cancel()
	if all, err := c.Endpoints(ctx, s.Name, ""); err == nil { // the status has named the regions that do not answer
		fmt.Fprint(console.Notes(cmd), view.Doubts(all.List))
	}
}
