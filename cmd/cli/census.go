package cli

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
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
	failed := slices.ContainsFunc(all, diverges) || app == "" && len(list.Unheard) > 0
	switch {
	case a.json:
		err = printJSON(cmd.OutOrStdout(), list)
	case failed:
		_, err = io.WriteString(cmd.OutOrStdout(), strings.TrimPrefix(divergenceText(list), "\n"))
	default:
		_, err = fmt.Fprintln(cmd.OutOrStdout(), "ok: all machines run what was asked for")
	}
	if err == nil && failed {
		return &exitError{exitFailed, ""}
	}
	return err
}

func diverges(s starling.AppStatus) bool { return s.Census != nil && !s.Census.Converged }

// divergenceText names the silent regions and the apps that have not converged. It is empty if there are none.
func divergenceText(list *starling.AppStatusList) string {
	var b strings.Builder
	if len(list.Unheard) > 0 {
		fmt.Fprintf(&b, "\nRegions that do not answer: %s\n", strings.Join(list.Unheard, ", "))
	}
	heading := "\nNot converged:\n"
	for _, s := range slices.Concat(list.Apps, list.Deleted) {
		if diverges(s) {
			b.WriteString(heading + censusLines(s.Name, s.Census))
			heading = ""
		}
	}
	return b.String()
}

func censusLines(label string, c *starling.AppCensus) string {
	if c == nil || c.Converged && c.Total == 0 {
		return ""
	}
	var b strings.Builder
	fmt.Fprintf(&b, "  %s: %d of %d on the wanted release, %d other, %d unknown\n", label, c.Wanted, c.Total, c.Other, c.Unknown)
	for _, p := range c.Problems {
		fmt.Fprintf(&b, "    %s\n", oneLine(p))
	}
	return b.String()
}

// censusCaveat qualifies a count of healthy machines, which leaves out unknown ones and ignores releases.
func censusCaveat(s starling.AppStatus) string {
	if !diverges(s) || s.Census.Wanted == s.Census.Total && s.Condition != starling.ConditionHealthy {
		return ""
	}
	return fmt.Sprintf(" (not converged: %d other, %d unknown)", s.Census.Other, s.Census.Unknown)
}
