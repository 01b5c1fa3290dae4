package view

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Apps lists apps with their health.
func (s Style) Apps(apps []*starling.App, statuses map[string]starling.AppStatus) string {
	return s.Table("APP\tHEALTH\tMACHINES\tCOMMIT\tHOME\tREVISION\tTARGETS", func(row func(...any)) {
		for _, app := range apps {
			status := statuses[app.Name]
			machines := healthyOf(status.Regions...) + cordonedCaveat(&status) + s.censusCaveat(status)
			row(app.Name, s.condition(&status), machines, versionOf(status.Release), HomeText(app), app.Revision, app.Deploy.Targets)
		}
	})
}

// AppHeadline gives an app's health in one line.
func (s Style) AppHeadline(app *starling.AppStatus) string {
	caveats := cordonedCaveat(app) + s.censusCaveat(*app)
	if s.Terminal && app.Condition == starling.ConditionUpdating && caveats == "" { // the others may serve the previous one
		caveats = " on the wanted release"
	}
	return fmt.Sprintf("%s: %s; %s machines are healthy%s\n", app.Name, s.condition(app), healthyOf(app.Regions...), caveats)
}

// AppStatus describes one app. unheard are the regions that have not reported.
func (s Style) AppStatus(app *starling.AppStatus, unheard []string) string {
	var b strings.Builder
	b.WriteString(s.AppHeadline(app))
	label := "running"
	unreverted := unrevertedLine(app)
	if unreverted != "" {
		label = "last successful release"
	} else if app.Condition == starling.ConditionStopped || app.Condition == starling.ConditionDown {
		label = "last release"
	} else if app.Census != nil && app.Census.Other > 0 {
		label = "newest release"
	}
	for i, d := range []*starling.DeploymentBrief{app.Release, app.Next, app.Failed} {
		if d != nil {
			when := "since"
			if d.Phase.Terminal() {
				when = s.choose(when, "at")
			}
			fmt.Fprintf(&b, "  %s: %s, %s, %s %s %s, by %s\n", []string{label, "next", "last attempt"}[i],
				d.ID, describeVersion(d), d.Phase, when, d.PhaseAt.Local().Format(time.DateTime), OrDash(OneLine(d.Actor)))
			if waits := waitLines("    ", app.Waits, d.Standing); d == app.Next && waits != "" {
				b.WriteString(waits)
			} else if fact := d.Standing.Summary(); s.Terminal && fact != "" {
				b.WriteString("    " + OneLine(fact) + "\n")
			}
			undo := automaticRollbackLine(d.RollbackReason)
			if s.Terminal && d.Standing.Output != "" && undo != "" {
				undo = "  " + OneLine(d.Standing.Undo) + "\n"
			} else if !s.Terminal && d.Standing.Output != "" && d.Phase == starling.PhaseFailed {
				b.WriteString("    output: " + OneLine(d.Standing.Output) + "\n")
			}
			for line := range strings.Lines(imageLine(d.Image, d.ImageDigest) + WatchLine(d.WatchedUntil) + undo + suspicionLine(d.Suspicion)) {
				b.WriteString("  " + line)
			}
		}
	}
	if app.Behind > 0 {
		fmt.Fprintf(&b, "  behind it: %s; `starling status --app %s` lists them\n", countOf(app.Behind, "deployment"), app.Name)
	}
	b.WriteString(unreverted)
	for _, r := range app.Regions {
		fmt.Fprintf(&b, "  region %s: %s healthy, %d unhealthy, %d absent\n", r.Name, healthyOf(r), r.Ailing, r.Absent)
		if r.ProxyErrors != nil {
			fmt.Fprintf(&b, "    %s\n", OneLine(r.ProxyErrors.String()))
		}
	}
	for _, region := range unheard {
		fmt.Fprintf(&b, "  region %s: %s\n", region, s.choose("unreachable", silentCauses))
	}
	b.WriteString(s.censusLines("machines", app.Census) + TrafficLines(app.Traffic))
	return b.String()
}

// condition is an app's condition. Terminals get a more exact word in its place.
func (s Style) condition(app *starling.AppStatus) string {
	switch {
	case s.Terminal && app.Reverting != nil:
		return "reverting"
	case s.Terminal && awaitsRepair(app):
		return "needs attention"
	case app.Condition == starling.ConditionAiling:
		return "unhealthy"
	case s.Terminal && app.Condition == starling.ConditionHealthy && isSuspect(app):
		return "suspect"
	}
	return OrDash(string(app.Condition))
}

// awaitsRepair reports whether an app counts as updating because a broken machine lacks its release.
func awaitsRepair(s *starling.AppStatus) bool {
	if s.Condition != starling.ConditionUpdating || s.Next != nil || s.Census == nil {
		return false
	}
	return slices.ContainsFunc(s.Census.Regions, func(r starling.RegionCensus) bool {
		return slices.ContainsFunc(r.Others, func(g starling.MachineGroup) bool { return g.Reason == starling.CensusBroken })
	})
}

// HomeText names an app's home region, and the destination of a move in progress.
func HomeText(a *starling.App) string {
	if a.Moving() {
		return a.Home + ", moving to " + a.Upkeep.Move.To
	}
	return a.Home
}

func healthyOf(regions ...starling.AppRegion) string {
	var healthy, all int
	for _, r := range regions {
		healthy, all = healthy+r.Healthy, all+r.Machines
	}
	return fmt.Sprintf("%d/%d", healthy, all)
}

// cordonedCaveat explains why an app without any counted machine is not down.
func cordonedCaveat(s *starling.AppStatus) string {
	if s.Cordoned == 0 || slices.ContainsFunc(s.Regions, func(r starling.AppRegion) bool { return r.Machines > 0 }) {
		return ""
	}
	return fmt.Sprintf(" (plus %d cordoned)", s.Cordoned)
}

func versionOf(d *starling.DeploymentBrief) string {
	if d == nil {
		return "-"
	}
	return OrDash(cmp.Or(ShortSHA(d.SHA), d.Ref, d.Image))
}

// describeVersion is versionOf with the kind of version.
func describeVersion(d *starling.DeploymentBrief) string {
	switch {
	case d.Image != "":
		return "image " + d.Image
	case d.SHA == "" && d.Ref == "" && !d.Artifact.IsZero():
		return "artifact " + d.Artifact.Short()
	}
	return "commit " + versionOf(d)
}

// unrevertedLine says how many machines run a failed deployment that is still the app's goal. It is empty if there is none.
func unrevertedLine(s *starling.AppStatus) string {
	c, mixed := s.Census, s.Condition == starling.ConditionMixed
	switch {
	case c == nil || c.Deployment == "":
		if mixed {
			return "  a deployment failed and was not reverted: machines may run it\n"
		}
	case s.Release != nil && s.Release.ID == c.Deployment:
	case mixed, s.Failed != nil && s.Failed.ID == c.Deployment:
		advice := "; deploy again or roll back"
		if s.GaveUp != "" {
			advice = ""
		}
		return fmt.Sprintf("  %s failed and was not reverted: %d of %d machines run it%s\n", c.Deployment, c.Wanted, c.Total, advice)
	}
	return ""
}
