package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// announceRollback prints what a rollback that was just submitted does.
func announceRollback(w io.Writer, d *starling.Deployment) error {
	text := rollbackLines(d, "")
	if d.Phase == starling.PhaseAwaitingApproval {
		text += "no machine switches until it is approved: starling approve " + d.ID + "\n"
	}
	if _, err := io.WriteString(w, text); err != nil {
		return err
	}
	return printWarnings(w, d.Warnings)
}

// rollbackLines names the releases of a rollback and the deployments that it cancelled.
func rollbackLines(d *starling.Deployment, indent string) string {
	r := d.Rollback
	if r == nil {
		return ""
	}
	text := fmt.Sprintf("%srollback %s of %s from %s to %s\n", indent, d.ID, d.App, releaseLabel(r.From), releaseLabel(r.To))
	if len(r.Cancelled) > 0 {
		text += indent + "cancelled: " + strings.Join(r.Cancelled, ", ") + "\n"
	}
	return text + automaticRollbackLine(r.Reason)
}

func releaseLabel(r starling.PlanRelease) string {
	if r.SHA != "" {
		return fmt.Sprintf("release %d (commit %s)", r.Generation.Number(), shortSHA(r.SHA))
	}
	return fmt.Sprintf("release %d (artifact %s)", r.Generation.Number(), r.Artifact.Short())
}
