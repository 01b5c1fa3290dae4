package view

import (
	"fmt"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Deployments lists deployments, one in each row.
func (s Style) Deployments(ds []*starling.Deployment) string {
	return s.Table("ID\tAPP\tPHASE\tSHA\tRELEASE\tHEALTHY\tBY\tSINCE", func(row func(...any)) {
		for _, d := range ds {
			row(d.ID, d.App, d.Phase, commitOf(d), d.Generation.Number(), healthyCell(&d.Machines), d.Actor, d.CreatedAt.Local().Format("15:04:05"))
		}
	})
}

// Ailments lists unhealthy apps. It is empty if there are none.
func (s Style) Ailments(all []starling.Ailment, now time.Time) string {
	if len(all) == 0 {
		return ""
	}
	var b strings.Builder
	b.WriteString(s.choose("\nNot well now:\n", "\nUnhealthy:\n"))
	b.WriteString(s.Table("APP\tREGION\tMACHINES\tFOR\tDEPLOYMENT\tREASON", func(row func(...any)) {
		for _, a := range all {
			example := ""
			if len(a.Samples) > 0 {
				f := &a.Samples[0]
				example = f.Node + ": " + OneLine(s.choose(f.ReasonWithin(400), f.Reason))
			}
			row(a.App, a.Region, fmt.Sprintf("%d/%d", a.Machines, a.Targets), max(0, now.Sub(a.Since)).Truncate(time.Second), a.Deployment, example)
		}
	}))
	for i, a := range all {
		if a.Rollback != "" && (i == 0 || all[i-1].Rollback != a.Rollback) {
			fmt.Fprintf(&b, "The release of %s became unhealthy. To roll back, run: %s\n", a.App, a.Rollback)
		}
	}
	return b.String()
}

// ProxyErrors lists the errors that proxies have recently returned themselves. It is empty if there are none.
func ProxyErrors(list *starling.AppStatusList) string {
	var b strings.Builder
	for _, p := range proxyProblems(list) {
		fmt.Fprintf(&b, "  %s in %s: %s\n", p.app, p.region, OneLine(p.cause))
	}
	if b.Len() == 0 {
		return ""
	}
	return "\nProxy errors:\n" + b.String()
}

// ClusterWarnings lists warnings with their hints.
func ClusterWarnings(all []starling.Warning) string {
	var b strings.Builder
	for _, w := range all {
		fmt.Fprintf(&b, "%s: %s\n    %s\n", w.Region, OneLine(w.Text), OneLine(w.Hint))
	}
	return "\nWarnings:\n" + b.String()
}
