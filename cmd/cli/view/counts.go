package view

import (
	"fmt"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// machinesText counts a deployment's machines, and names those that are away.
func machinesText(n *starling.Counts, healthy, failed string) string {
	text := fmt.Sprintf("%d of %d %s, %d %s", n.Healthy, n.Target, healthy, n.Failed+n.Leaving.Failed, failed)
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
	return strings.TrimSuffix(fmt.Sprintf("%d absent (%s)", n.Absent, n.AbsentNames()), " ()") // a stored deployment may have no names
}

// leftBehindText counts broken machines and names them by cause: "2 broken and left behind (eu/m1, eu/m2: the disk is full)".
func leftBehindText(n *starling.Counts) string {
	text := fmt.Sprintf("%d broken and left behind", n.Broken)
	var parts []string
	for _, g := range groupByFault(n.BrokenSamples) {
		parts = append(parts, strings.Join(Distinct(g, brokenName), ", ")+": "+g[0].Fault.Text())
	}
	if len(parts) == 0 {
		return text
	}
	if more := n.Broken - len(n.BrokenSamples); more > 0 {
		parts = append(parts, fmt.Sprintf("and %d more", more))
	}
	return text + " (" + OneLine(strings.Join(parts, "; ")) + ")"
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

// outcomeText counts a deployment's machines. On a terminal it qualifies the counts if the release failed in a way that they do not include.
func (s Style) outcomeText(d *starling.Deployment) string {
	healthy, failed := "healthy", "failed"
	switch {
	case !s.Terminal:
	case failedBeforeSwitch(d):
		return "none switched"
	case d.RevertedBy != "":
		failed = "failed when the rollout ended"
	case d.EndCause() == starling.CauseCrashed:
		failed = "failed to start"
	case d.Phase == starling.PhaseFailed, d.Phase == starling.PhaseCancelled:
		healthy = "became healthy on this release"
	}
	return machinesText(&d.Machines, healthy, failed)
}

// countsMachines is false for a deployment that has not got as far as its machines.
func countsMachines(d *starling.Deployment) bool {
	n := &d.Machines
	return d.Phase == starling.PhaseSucceeded ||
		n.Target+n.Healthy+n.Failed+n.Absent+n.Broken+n.Leaving.Target+n.Leaving.Failed+n.AbsentLeaving+n.Cordoned > 0
}

func brokenName(n starling.BrokenNode) string { return n.Region + "/" + n.Node }

func groupByFault(all []starling.BrokenNode) [][]starling.BrokenNode {
	return groupBy(all, func(n starling.BrokenNode) string { return string(n.Fault) })
}
