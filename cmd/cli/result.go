package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// printResult prints a deployment's summary, and how far its revert has come.
func printResult(cmd *cobra.Command, c *client.Client, d *starling.Deployment) error {
	if err := printSummary(cmd.OutOrStdout(), d, isVerbose(cmd)); err != nil {
		return err
	}
	if d.RevertedTo.IsZero() {
		_, err := fmt.Fprint(cmd.OutOrStdout(), revertedLine(cmd, c, d))
		return err
	}
	words := wordingOf(cmd.OutOrStdout())
	previous := " to the previous release: " + words.choose("", "artifact ") + d.RevertedTo.Short()
	var text string
	switch {
	case words == forPeople && failedBeforeSwitch(d):
		text = "machines keep their release; `starling logs " + d.ID + "` shows what the hook did before it failed"
	case d.RollbackOf != "":
		text = "machines keep or return to artifact " + d.RevertedTo.Short()
	case revertConfirmed(cmd, c, d):
		text = "reverted" + previous
	default:
		text = words.choose("the goal was set back", "reverting") + previous + "; `starling status " + d.App + "` shows what machines run"
	}
	_, err := fmt.Fprintln(cmd.OutOrStdout(), "  "+text)
	return err
}

// indentReason indents a reason's further lines on a terminal, so that an app's output is not taken for Starling's.
func indentReason(w io.Writer, reason string) string {
	if !writesToTerminal(w) {
		return reason
	}
	return strings.ReplaceAll(reason, "\n", "\n    ")
}

// outcomeText is machinesText for a summary. It qualifies the counts if the release failed in a way that they do not include.
func outcomeText(d *starling.Deployment) string {
	text := machinesText(&d.Machines)
	switch {
	case failedBeforeSwitch(d):
		return "none switched"
	case d.RevertedBy != "":
		return strings.Replace(text, " failed", " failed when the rollout ended", 1)
	case strings.Contains(d.Reason, " crashed or failed, "):
		return strings.Replace(text, " failed", " failed to start", 1)
	case d.Phase == starling.PhaseFailed, d.Phase == starling.PhaseCancelled:
		return strings.Replace(text, " healthy", " became healthy on this release", 1)
	}
	return text
}

// revertConfirmed reports whether all machines are known to run the release that d went back to. A failed query confirms nothing.
func revertConfirmed(cmd *cobra.Command, c *client.Client, d *starling.Deployment) bool {
	list, err := c.AppStatuses(cmd.Context(), d.App)
	if err != nil || len(list.Apps) != 1 {
		return false
	}
	s := &list.Apps[0]
	return s.Census != nil && s.Census.Converged && s.Release != nil && s.Release.Artifact == d.RevertedTo
}

// unconfirmed reports whether a rollback, stop, start or restart succeeded without reaching any machine.
func unconfirmed(d *starling.Deployment) bool {
	urgent := d.RollbackOf != "" || d.Order == starling.OrderStop || d.Order == starling.OrderStart || d.Order == starling.OrderRestart
	return urgent && d.Phase == starling.PhaseSucceeded && len(d.UnreachableRegions)+d.Machines.AbsentLeaving+d.Machines.Broken > 0 && d.Machines.Healthy+d.Machines.Leaving.Stopped == 0
}

// imageLine gives an image's reference, pinned to its digest, or "" if that is unknown.
func imageLine(image string, digest starling.Digest) string {
	if digest.IsZero() {
		return ""
	}
	name, _, _ := strings.Cut(image, "@")
	return "  image: " + name + "@" + digest.String() + "\n"
}

func unreachableLine(d *starling.Deployment) string {
	var actions []string
	regions := map[string][]string{}
	for _, region := range d.UnreachableRegions {
		action := actionOnReturn(d, region)
		if regions[action] == nil {
			actions = append(actions, action)
		}
		regions[action] = append(regions[action], region)
	}
	var b strings.Builder
	for _, action := range actions {
		fmt.Fprintf(&b, "  unreachable regions, which %s when they return: %s\n", action, strings.Join(regions[action], ", "))
	}
	if len(d.HeldRegions) > 0 && !d.RevertedTo.IsZero() {
		fmt.Fprintf(&b, "  not reverted in %s, where the previous release's region hook has not succeeded: fix it and run `starling app restart %s`, or roll back\n",
			strings.Join(d.HeldRegions, ", "), d.App)
	}
	if unconfirmed(d) {
		b.WriteString("  no machine confirmed it, but its goal remains in force\n")
	}
	return b.String()
}

// actionOnReturn says what an unreachable region will do because of d.
func actionOnReturn(d *starling.Deployment, region string) string {
	switch {
	case !d.RevertedTo.IsZero():
		return "keep or go back to the previous release"
	case d.Fence != nil && !d.Fence.Goal.IsZero(): // withdrawn, and there is no earlier release
		return "stop the app"
	case d.Phase != starling.PhaseSucceeded:
		return "follow the app's current goal"
	case d.Order == starling.OrderDelete:
		return "delete the app"
	case d.Order == starling.OrderStop, d.Spec.Deploy.Targets == starling.StoppedTargets, d.Spec.Deploy.ExcludesRegion(region):
		return "stop the app"
	case d.Order == starling.OrderStart:
		return "start the app"
	case d.Order == starling.OrderRestart:
		return "restart the app"
	case d.RollbackOf != "":
		return "roll back"
	}
	return "switch to this release"
}
