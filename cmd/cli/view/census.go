package view

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// The causes of a silent region. A server reports both in the same way, so the text names both.
const (
	silentCauses = "unreachable, or waiting for machines to report after an election or restore"
	silentAdvice = silentCauses + "; if this lasts, check `starling region list`"
)

func silentHeading(regions []string) string {
	return "Regions that have not reported: " + strings.Join(regions, ", ")
}

// Diverges reports whether an app is known not to have converged.
func Diverges(s starling.AppStatus) bool { return s.Census != nil && !s.Census.Converged }

// divergence has a paragraph for the silent regions, and one for the apps that have not converged, if there are any.
func (s Style) divergence(list *starling.AppStatusList) (paragraphs []string) {
	if len(list.Unheard) > 0 {
		released := "Regions that do not answer: " + strings.Join(list.Unheard, ", ")
		paragraphs = append(paragraphs, s.choose(released, silentHeading(list.Unheard)+"\n  "+silentAdvice)+"\n")
	}
	if all := slices.Concat(list.Apps, list.Deleted); slices.ContainsFunc(all, Diverges) {
		var b strings.Builder
		for _, app := range all {
			if Diverges(app) {
				b.WriteString(s.censusLines(app.Name, app.Census))
			}
		}
		paragraphs = append(paragraphs, s.choose("Not converged:\n", "Needs attention:\n")+b.String())
	}
	return paragraphs
}

// FailedCheck says why status --check fails.
func (s Style) FailedCheck(list *starling.AppStatusList) string {
	return strings.Join(s.divergence(list), "\n")
}

// Divergence lists the silent regions and the apps that have not converged, as a part of status.
func (s Style) Divergence(list *starling.AppStatusList) string {
	return strings.Join(append([]string{""}, s.divergence(list)...), "\n")
}

func (s Style) censusLines(label string, c *starling.AppCensus) string {
	if c == nil || c.Converged && c.Total == 0 {
		return ""
	}
	var b strings.Builder
	rest := fmt.Sprintf("%d other, %d unknown", c.Other, c.Unknown)
	if c.Wanted == c.Total && len(c.Problems) > 0 {
		rest = s.choose(rest, "but:")
	}
	fmt.Fprintf(&b, "  %s: %d of %d on the wanted release, %s\n", label, c.Wanted, c.Total, rest)
	for _, p := range c.Problems {
		fmt.Fprintf(&b, "    %s\n", OneLine(p))
	}
	return b.String()
}

// censusCaveat qualifies a count of healthy machines, which leaves out unknown ones and ignores releases.
func (s Style) censusCaveat(app starling.AppStatus) string {
	if !Diverges(app) || app.Census.Wanted == app.Census.Total && app.Condition != starling.ConditionHealthy {
		return ""
	}
	if !s.Terminal {
		return fmt.Sprintf(" (not converged: %d other, %d unknown)", app.Census.Other, app.Census.Unknown)
	}
	var parts []string
	if n := app.Census.Other; n > 0 {
		parts = append(parts, fmt.Sprintf("%d not on the wanted release", n))
	}
	if n := app.Census.Unknown; n > 0 {
		parts = append(parts, fmt.Sprintf("%d in an unknown state", n))
	}
	return " (" + cmp.Or(strings.Join(parts, ", "), "needs attention") + ")"
}
