package cli

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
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
					row(app.Name, homeText(app), app.Revision, app.Deploy.Targets)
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
		caveat := wordingOf(cmd.OutOrStdout()).censusCaveat
		return printTable(cmd.OutOrStdout(), "APP\tHEALTH\tMACHINES\tCOMMIT\tHOME\tREVISION\tTARGETS", func(row func(...any)) {
			for _, app := range apps {
				s := statuses[app.Name]
				row(app.Name, conditionWord(cmd, &s), healthyOf(s.Regions...)+cordonedCaveat(&s)+caveat(s), versionOf(s.Release), homeText(app), app.Revision, app.Deploy.Targets)
			}
		})
	})
	c.Flags().BoolVar(&wide, "wide", false, "also show each app's health and commit (the default on a terminal)")
	return c
}

func conditionText(c starling.Condition) string {
	if c == starling.ConditionAiling {
		return "unhealthy"
	}
	return orDash(string(c))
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
	return orDash(cmp.Or(shortSHA(d.SHA), d.Ref, d.Image))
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
	var b strings.Builder
	fmt.Fprintf(&b, "%s: %s; %s machines are healthy%s\n", s.Name, conditionWord(cmd, &s), healthyOf(s.Regions...), cordonedCaveat(&s)+wordingOf(cmd.OutOrStdout()).censusCaveat(s))
	label := "running"
	unreverted := unrevertedLine(&s)
	if unreverted != "" {
		label = "last successful release"
	} else if s.Condition == starling.ConditionStopped {
		label = "last release"
	} else if s.Census != nil && s.Census.Other > 0 {
		label = "newest release"
	}
	for i, d := range []*starling.DeploymentBrief{s.Release, s.Next, s.Failed} {
		if d != nil {
			when := "since"
			if d.Phase.Terminal() {
				when = wordingOf(cmd.OutOrStdout()).choose(when, "at")
			}
			fmt.Fprintf(&b, "  %s: %s, %s, %s %s %s, by %s\n", []string{label, "next", "last attempt"}[i],
				d.ID, describeVersion(d), d.Phase, when, d.PhaseAt.Local().Format(time.DateTime), orDash(oneLine(d.Actor)))
			for line := range strings.Lines(imageLine(d.Image, d.ImageDigest) + watchLine(d.WatchedUntil) + automaticRollbackLine(d.RollbackReason)) {
				b.WriteString("  " + line)
			}
		}
	}
	b.WriteString(unreverted)
	for _, r := range s.Regions {
		fmt.Fprintf(&b, "  region %s: %s healthy, %d unhealthy, %d absent\n", r.Name, healthyOf(r), r.Ailing, r.Absent)
		if r.ProxyErrors != nil {
			fmt.Fprintf(&b, "    %s\n", oneLine(r.ProxyErrors.String()))
		}
	}
	for _, region := range list.Unheard {
		fmt.Fprintf(&b, "  region %s: %s\n", region, wordingOf(cmd.OutOrStdout()).choose("unreachable", silentCauses))
	}
	b.WriteString(wordingOf(cmd.OutOrStdout()).censusLines("machines", s.Census) + trafficLines(s.Traffic))
	_, err = fmt.Fprint(cmd.OutOrStdout(), b.String())
	defer cmd.PrintErr(revertingLine(app, s.Reverting))
	if s.Release != nil && !s.Release.Container {
		defer showWrittenFiles(cmd, c, app)
	}
	var pending undeployed
	if writesToTerminal(cmd.OutOrStdout()) {
		pending = findUndeployed(cmd.Context(), c, &s)
	}
	return errors.Join(err, showImageWarnings(cmd, c, s.Release), showAilments(cmd, c, func(x *starling.Ailment) bool {
		if pending.secrets != nil { // an earlier release would have outdated values too
			x.Rollback = ""
		}
		return x.App == app
	}), printWarnings(notesOf(cmd), pending.warnings(app)))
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
		return fmt.Sprintf("  %s failed and was not reverted: %d of %d machines run it; deploy again or roll back\n", c.Deployment, c.Wanted, c.Total)
	}
	return ""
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
	if _, err := fmt.Fprint(cmd.OutOrStdout(), wordingOf(cmd.OutOrStdout()).divergenceText(list)); err != nil {
		return err
	}
	var b strings.Builder
	for _, s := range list.Apps {
		cmd.PrintErr(revertingLine(s.Name, s.Reverting))
		for _, r := range s.Regions {
			if r.ProxyErrors != nil {
				fmt.Fprintf(&b, "  %s in %s: %s\n", s.Name, r.Name, oneLine(r.ProxyErrors.String()))
			}
		}
	}
	if b.Len() > 0 {
		_, err = fmt.Fprint(cmd.OutOrStdout(), "\nProxy errors:\n", b.String())
	}
	return err
}
