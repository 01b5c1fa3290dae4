package view

import (
	"fmt"
	"path"
	"slices"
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

// Undeployed is what has changed since an app's running release was deployed.
type Undeployed struct {
	Secrets  []string
	Settings []starling.FieldChange
}

// Warnings has one warning for the secrets, and one for the settings.
func (u Undeployed) Warnings(app string) (warnings []string) {
	if len(u.Secrets) > 0 {
		warnings = append(warnings, outdatedSecretsText(app, u.Secrets))
	}
	if len(u.Settings) > 0 {
		warnings = append(warnings, fmt.Sprintf("%[1]s does not run with its applied settings: %[2]s. "+
			"Its next deployment, such as `starling deploy %[1]s --current`, will use them", app, u.Settings[0].Field+AndMore(len(u.Settings)-1)))
	}
	return warnings
}

func outdatedSecretsText(app string, secrets []string) string {
	return fmt.Sprintf("%[1]s runs with earlier values of secrets: %[2]s. If those no longer work, "+
		"run `starling deploy %[1]s --current` instead of a rollback", app, strings.Join(secrets, ", "))
}

// WrittenWarning has one warning for each release.
func WrittenWarning(all []starling.WrittenFiles) string { return WrittenWarningBefore("", all) }

// WrittenWarningBefore is WrittenWarning for an app that is about to get an order. A deleted app cannot be cleaned.
func WrittenWarningBefore(order starling.Order, all []starling.WrittenFiles) string {
	var b strings.Builder
	byRelease := map[string][]starling.WrittenFiles{}
	for _, w := range all {
		byRelease[path.Base(w.Dir)] = append(byRelease[path.Base(w.Dir)], w)
	}
	for _, w := range all {
		if same := byRelease[path.Base(w.Dir)]; same != nil {
			b.WriteString(releaseWarning(w, same[1:], order == starling.OrderDelete))
			delete(byRelease, path.Base(w.Dir))
		}
	}
	if slices.ContainsFunc(all, func(w starling.WrittenFiles) bool { return w.Volumes }) {
		return b.String() + "  To keep such a VOLUME across releases, list its path in container.volumes.\n"
	}
	return b.String() + "  Store such files in $STARLING_DATA_DIR, which is kept across releases.\n"
}

func releaseWarning(w starling.WrittenFiles, others []starling.WrittenFiles, deleting bool) string {
	problem := "the app has written files beside its code, which it no longer sees after a deployment, and may not see after a crash or restart"
	if w.Volumes {
		problem = "the app has written to a VOLUME in which its image has files, and which each release therefore starts anew"
	} else if w.Previous {
		problem = "an earlier release left files beside its code, which the running one does not have"
	}
	files, where := strings.Join(w.Paths, ", ")+AndMore(w.Count-len(w.Paths)), w.Region+"/"+w.Machine
	if w.Partial {
		files = "at least " + files
	}
	if len(others) > 0 {
		where += " (there are more on " + others[0].Region + "/" + others[0].Machine + AndMore(len(others)-1) + ")"
	}
	if w.SetAside {
		until := "you run: starling app clean " + OneLine(path.Base(path.Dir(w.Dir)))
		if deleting {
			until = "you remove that directory"
		}
		return fmt.Sprintf("warning: removed releases had written files beside their code: %s\n  They are kept below %s on %s, until %s\n",
			OneLine(files), OneLine(w.Dir), where, until)
	}
	if slices.ContainsFunc(w.Paths, func(name string) bool { return strings.HasPrefix(name, "aside/") }) {
		files += " (a restart or rollback has moved those in aside/, so the app no longer sees them)"
	}
	return fmt.Sprintf("warning: %s: %s\n"+
		"  They remain below %s on %s until that release is removed, and are then set aside.\n",
		problem, OneLine(files), OneLine(w.Dir), where)
}
