package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// A server reports both of these states in the same way.
const (
	silentCauses = "unreachable, or waiting for machines to report after an election or restore"
	silentAdvice = silentCauses + "; if this lasts, check `starling region list`"
)

func silentHeading(regions []string) string {
	return "Regions that have not reported: " + strings.Join(regions, ", ")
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
		_, err = io.WriteString(cmd.OutOrStdout(), strings.TrimPrefix(wordingOf(cmd.OutOrStdout()).divergenceText(list), "\n"))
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
func (w wording) divergenceText(list *starling.AppStatusList) string {
	var b strings.Builder
	if len(list.Unheard) > 0 {
		released := "Regions that do not answer: " + strings.Join(list.Unheard, ", ")
		fmt.Fprintf(&b, "\n%s\n", w.choose(released, silentHeading(list.Unheard)+"\n  "+silentAdvice))
	}
	heading := w.choose("\nNot converged:\n", "\nNeeds attention:\n")
	for _, s := range slices.Concat(list.Apps, list.Deleted) {
		if diverges(s) {
			b.WriteString(heading + w.censusLines(s.Name, s.Census))
			heading = ""
		}
	}
	return b.String()
}

func (w wording) censusLines(label string, c *starling.AppCensus) string {
	if c == nil || c.Converged && c.Total == 0 {
		return ""
	}
	var b strings.Builder
	rest := fmt.Sprintf("%d other, %d unknown", c.Other, c.Unknown)
	if c.Wanted == c.Total && len(c.Problems) > 0 {
		rest = w.choose(rest, "but:")
	}
	fmt.Fprintf(&b, "  %s: %d of %d on the wanted release, %s\n", label, c.Wanted, c.Total, rest)
	for _, p := range c.Problems {
		fmt.Fprintf(&b, "    %s\n", oneLine(p))
	}
	return b.String()
}

// censusCaveat qualifies a count of healthy machines, which leaves out unknown ones and ignores releases.
func (w wording) censusCaveat(s starling.AppStatus) string {
	if !diverges(s) || s.Census.Wanted == s.Census.Total && s.Condition != starling.ConditionHealthy {
		return ""
	}
	if w == forScripts {
		return fmt.Sprintf(" (not converged: %d other, %d unknown)", s.Census.Other, s.Census.Unknown)
	}
	var parts []string
	if n := s.Census.Other; n > 0 {
		parts = append(parts, fmt.Sprintf("%d not on the wanted release", n))
	}
	if n := s.Census.Unknown; n > 0 {
		parts = append(parts, fmt.Sprintf("%d in an unknown state", n))
	}
	return " (" + cmp.Or(strings.Join(parts, ", "), "needs attention") + ")"
}
