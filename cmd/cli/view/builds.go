package view

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// BuildColumns is the header for BuildRow.
const BuildColumns = "ID\tSTATE\tSOURCE\tREADY IN\tMACHINES\tEXPIRES\tARTIFACT"

// BuildRow returns a build's cells.
func BuildRow(b *starling.BuildStatus) []any {
	source := strings.TrimSpace(ShortSHA(b.SHA) + " " + strings.TrimPrefix(b.Ref, b.SHA))
	artifact, expires, machines := "-", "-", "-"
	if b.Machines > 0 {
		machines = fmt.Sprintf("%d/%d", b.Held, b.Machines)
	}
	if !b.Artifact.IsZero() {
		artifact = b.Artifact.String()
	}
	if !b.ExpiresAt.IsZero() {
		expires = expiry(b.ExpiresAt)
	}
	return []any{b.ID, b.State, cmp.Or(b.Image, source, "-"), cmp.Or(strings.Join(b.ReadyIn, ","), "-"), machines, expires, artifact}
}

func expiry(at time.Time) string { return at.UTC().Format("2006-01-02T15:04Z") }

// buildLines says where a build's artifact is, and for how long.
func buildLines(d *starling.Deployment) string {
	var b strings.Builder
	var regions []string
	for _, p := range d.Regions {
		if p.Placed {
			regions = append(regions, p.Name)
		}
	}
	if len(regions) > 0 {
		fmt.Fprintf(&b, "  artifact %s (%s) is ready in %s\n", d.Artifact.Short(), HumanBytes(d.Bytes.Artifact), strings.Join(regions, ", "))
	}
	if len(d.SkippedRegions) > 0 {
		fmt.Fprintf(&b, "  unreachable regions, which fetch it when they return: %s\n", strings.Join(d.SkippedRegions, ", "))
	}
	if d.BuildOnly.ExpiresAt.IsZero() || d.Phase == starling.PhaseCancelled {
		return b.String()
	}
	if d.BuildOnly.Stage {
		fmt.Fprintf(&b, "  staged: %s\n", standing(&starling.DeploymentProgress{Phase: starling.PhaseStaging, Machines: d.Machines}, false))
	}
	fmt.Fprintf(&b, "  it expires at %s unless it is deployed\n", expiry(d.BuildOnly.ExpiresAt))
	return b.String()
}

// OutOfOrderWarnings tells d's submitter that the app goes back to an older commit.
func OutOfOrderWarnings(d *starling.Deployment, found []starling.OutOfOrder) string {
	var texts []string
	for _, o := range found {
		text := fmt.Sprintf("app %s goes back: %s", d.App, o)
		if o.Newer.Deployment == d.ID {
			text = fmt.Sprintf("app %s goes back: the later deployment %s is of commit %s, which is older than %s", d.App, o.Older.Deployment, o.Older.Short(), o.Newer.Short())
		}
		texts = append(texts, text+"; `starling deploy --forward-only` refuses that")
	}
	return Warnings(texts)
}
