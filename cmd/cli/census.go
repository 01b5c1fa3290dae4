package cli

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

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
	switch {
	case app != "" && len(all) == 0:
		return fmt.Errorf("app %.80q: %w", app, starling.ErrNotFound)
	case slices.ContainsFunc(all, func(s starling.AppStatus) bool { return s.Census == nil }):
		return errors.New("this server is too old to report what machines run: upgrade it, or use another one")
	}
	// A silent region may have apps that this server does not know.
	failed := slices.ContainsFunc(all, view.Diverges) || app == "" && len(list.Unheard) > 0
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
