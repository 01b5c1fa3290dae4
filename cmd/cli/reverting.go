package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// failureWithin bounds the query for the details of a failure.
const failureWithin = 5 * time.Second

// conditionWord is an app's condition. Only terminals get a more exact word in its place.
func conditionWord(cmd *cobra.Command, s *starling.AppStatus) string {
	switch {
	case !writesToTerminal(cmd.OutOrStdout()):
	case s.Reverting != nil:
		return "reverting"
	case awaitsRepair(s):
		return "needs attention"
	}
	return conditionText(s.Condition)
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

// revertingLine is empty if r is nil.
func revertingLine(app string, r *starling.Reverting) string {
	if r == nil {
		return ""
	}
	text := fmt.Sprintf("%s is reverting from %s to the previous release (%s)", app, r.From, r.To.Short())
	if r.Machines > 0 {
		text += ", " + countOf(r.Machines, "machine") + " left"
	}
	return text + "; no rollback is needed\n"
}

func revertingSection(list *starling.AppStatusList) section {
	var all []appProblem
	for _, s := range list.Apps {
		if s.Reverting != nil {
			all = append(all, appProblem{app: s.Name, cause: "machines are returning to the previous release; no rollback is needed"})
		}
	}
	return appSection("Reverting", all)
}

// failureText has the app's error message and the progress of its revert. It is for standard error.
func failureText(w *starling.Why) string {
	var b strings.Builder
	switch o := w.Output; {
	case o == nil:
	case o.Note != "":
		b.WriteString(oneLine(o.Note) + "\n")
	default:
		fmt.Fprintf(&b, "output of %s on %s/%s before the failure:\n", w.App, o.Region, o.Machine)
		for line := range strings.Lines(escapeControls(o.Text)) {
			b.WriteString("  " + line)
		}
	}
	return b.String() + revertingLine(w.App, w.Reverting)
}

// showFailure prints failureText for a deployment that has ended during its rollout, or is part of an automatic rollback.
func showFailure(cmd *cobra.Command, c *client.Client, d *starling.Deployment) {
	endedInRollout := d.Phase.Terminal() && d.Phase != starling.PhaseSucceeded && d.Timings.RolloutMS > 0
	if !endedInRollout && d.RevertedBy == "" && (d.Rollback == nil || d.Rollback.Reason == "") {
		return
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), failureWithin)
	defer cancel()
	w, err := c.Why(ctx, d.ID, "", "")
	if err != nil {
		cmd.PrintErrln("cannot read the details of the failure:", err)
		return
	}
	cmd.PrintErr(failureText(w))
}
