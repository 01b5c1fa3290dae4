package cli

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// showOverview implements status without an argument: a summary on a terminal, and otherwise every item.
func showOverview(cmd *cobra.Command, c *client.Client, a *apiFlags, app string, finished bool) error {
	ds, err := statusDeployments(cmd, c, app, finished)
	if err != nil {
		return err
	}
	size, summarize := summarySize(cmd)
	var sections []section
	if summarize && !finished && !a.json {
		sections = append(sections, deploymentSection(ds, time.Now()))
	} else if err := showDeployments(cmd, a, ds); err != nil || a.json {
		return err
	}
	if !summarize {
		return errors.Join(showAilments(cmd, c, func(x *starling.Ailment) bool { return app == "" || x.App == app }),
			showAppProblems(cmd, c, app), showObjectStore(cmd, c), listWarnings(cmd, c))
	}
	sections = append(sections, problemSections(cmd, c, app)...)
	footer := "Everything: starling status --full" + serverFlags(cmd) + "   One app: starling why APP"
	_, err = fmt.Fprint(cmd.OutOrStdout(), size.render(sections, footer, paletteOf(cmd.OutOrStdout())))
	return err
}

// summarySize returns the space for a summary, and whether one is wanted.
func summarySize(cmd *cobra.Command) (size screenSize, wanted bool) {
	size = screenSize{rows: minSummaryRows, columns: 80}
	if out, ok := cmd.OutOrStdout().(*os.File); ok && isTerminal(out) {
		wanted = true
		if columns, rows, err := term.GetSize(int(out.Fd())); err == nil && columns > 0 {
			size = screenSize{min(max(rows-1, minSummaryRows), maxSummaryRows), max(columns, minSummaryColumns)}
		}
	}
	if full := cmd.Flag("full"); full.Changed {
		wanted = full.Value.String() == "false"
	}
	return size, wanted
}

func showDeployments(cmd *cobra.Command, a *apiFlags, ds []*starling.Deployment) error {
	return a.show(cmd, ds, "ID\tAPP\tPHASE\tSHA\tRELEASE\tHEALTHY\tBY\tSINCE", func(row func(...any)) {
		for _, d := range ds {
			row(d.ID, d.App, d.Phase, commitOf(d), d.Generation.Number(), healthyCell(&d.Machines), d.Actor, d.CreatedAt.Local().Format("15:04:05"))
		}
	})
}

func healthyCell(n *starling.Counts) string {
	text := fmt.Sprintf("%d/%d", n.Healthy, n.Target)
	if n.Absent > 0 {
		text += fmt.Sprintf(" (%d absent)", n.Absent)
	}
	if n.Broken > 0 {
		text += fmt.Sprintf(" (%d broken)", n.Broken)
	}
	return text
}

// problemSections queries the cluster's problems. It reports a failed query, and continues with the others.
func problemSections(cmd *cobra.Command, c *client.Client, app string) []section {
	report := func(what string, err error) {
		if err != nil && !errors.Is(err, starling.ErrNotFound) { // servers of earlier releases lack some routes
			cmd.PrintErrf("cannot check %s: %v\n", what, err)
		}
	}
	ailments, err := c.Ailments(cmd.Context())
	report("for unhealthy apps", err)
	ailments = slices.DeleteFunc(ailments, func(x starling.Ailment) bool { return app != "" && x.App != app })
	apps, err := c.AppStatuses(cmd.Context(), app)
	if report("what machines run", err); apps == nil {
		apps = &starling.AppStatusList{}
	}
	regions, err := c.Regions(cmd.Context())
	report("for broken nodes", err)
	warnings, err := c.Warnings(cmd.Context())
	report("for warnings", err)
	drained, err := c.FindNodes(cmd.Context(), starling.NodeFilter{State: string(starling.StandingDraining), Limit: maxDrainedNamed + 1})
	report("for drained machines", err)
	outdated := outdatedSecretsByApp(cmd.Context(), c, apps.Apps, ailments)
	return []section{
		silentSection(apps.Unheard), revertingSection(apps), ailmentSection(ailments, outdated), brokenSection(regions), divergenceSection(apps), proxySection(apps),
		drainedSection(drained), warningSection(withoutBroken(warnings, regions)), {heading: strings.TrimSpace(objectStoreText(regions))},
	}
}
