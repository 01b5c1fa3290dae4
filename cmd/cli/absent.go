package cli

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/appcheck"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// machinesText counts a deployment's machines, and names those that are away.
func machinesText(n *starling.Counts) string {
	text := fmt.Sprintf("%d of %d healthy, %d failed", n.Healthy, n.Target, n.Failed+n.Leaving.Failed)
	if n.Absent > 0 {
		text += ", " + absentText(n)
	}
	if n.Broken > 0 {
		text += ", " + leftBehindText(n)
		if n.Leaving.Target > 0 || n.Target == 0 {
			text += ", where it may still run until the repair"
		}
	}
	if n.Leaving.Target > 0 {
		text += fmt.Sprintf(", stopped on %d of %d that are no longer targets", n.Leaving.Stopped, n.Leaving.Target)
	}
	if n.AbsentLeaving > 0 {
		text += fmt.Sprintf(", may still run on %d absent that are no longer targets", n.AbsentLeaving)
	}
	if n.Cordoned > 0 {
		text += fmt.Sprintf(", not confirmed on %d cordoned", n.Cordoned)
	}
	return text
}

// absentText counts and names the machines that are away: "7 absent (eu/m1, eu/m2 and 5 more)".
func absentText(n *starling.Counts) string {
	text := fmt.Sprintf("%d absent", n.Absent)
	var names []string
	for _, m := range n.AbsentSamples {
		names = append(names, m.Region+"/"+m.Node)
	}
	if len(names) == 0 { // a server of the first release
		return text
	}
	text += " (" + strings.Join(names, ", ")
	if more := n.Absent - len(names); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text + ")"
}

// leftBehindText counts broken machines and names them by cause: "2 broken and left behind (eu/m1, eu/m2: the disk is full)".
func leftBehindText(n *starling.Counts) string {
	text := fmt.Sprintf("%d broken and left behind", n.Broken)
	var parts []string
	for _, g := range groupByFault(n.BrokenSamples) {
		parts = append(parts, strings.Join(distinct(g, brokenName), ", ")+": "+g[0].Fault.Text())
	}
	if len(parts) == 0 {
		return text
	}
	if more := n.Broken - len(n.BrokenSamples); more > 0 {
		parts = append(parts, fmt.Sprintf("and %d more", more))
	}
	return text + " (" + oneLine(strings.Join(parts, "; ")) + ")"
}

func printWarnings(w io.Writer, warnings []string) error {
	for _, text := range warnings {
		if _, err := fmt.Fprintln(w, "warning: "+oneLine(text)); err != nil {
			return err
		}
	}
	return nil
}

// warnOfSpec prints the warnings of a plan for an applied app, and of the settings in its file.
// It ignores a failure to plan: deploying warns too.
func warnOfSpec(ctx context.Context, w io.Writer, api *client.Client, written starling.App, applied *starling.App) error {
	written.Home = applied.Home
	p, err := api.Plan(ctx, starling.PlanRequest{App: applied.Name, Spec: applied})
	if err != nil {
		return printWarnings(w, appcheck.Warnings(&written, nil))
	}
	return printWarnings(w, append(p.Warnings, appcheck.Warnings(&written, p)...))
}
