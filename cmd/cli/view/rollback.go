package view

import (
	"fmt"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// RollbackSubmitted says what a rollback that was just submitted does.
func RollbackSubmitted(d *starling.Deployment) string {
	text := rollbackLines(d, "")
	if d.Rollback != nil {
		text += StateLine(d.Rollback.To, d.RestoredState)
	}
	if d.Phase == starling.PhaseAwaitingApproval {
		text += "no machine switches until it is approved: starling approve " + d.ID + "\n"
	}
	return text + Warnings(d.Warnings)
}

// rollbackLines is rollbackReleaseLines, with the reason of an automatic rollback. It is empty for other deployments.
func rollbackLines(d *starling.Deployment, indent string) string {
	if d.Rollback == nil {
		return ""
	}
	return rollbackReleaseLines(d, indent) + automaticRollbackLine(d.Rollback.Reason)
}

// rollbackReleaseLines names the releases of a rollback and the deployments that it cancelled.
func rollbackReleaseLines(d *starling.Deployment, indent string) string {
	r := d.Rollback
	text := fmt.Sprintf("%srollback %s of %s from %s to %s\n", indent, d.ID, d.App, releaseLabel(r.From), releaseLabel(r.To))
	if len(r.Cancelled) > 0 {
		text += indent + "cancelled: " + strings.Join(r.Cancelled, ", ") + "\n"
	}
	return text
}

func releaseLabel(r starling.PlanRelease) string {
	if r.SHA != "" {
		return fmt.Sprintf("release %d (commit %s)", r.Generation.Number(), ShortSHA(r.SHA))
	}
	return fmt.Sprintf("release %d (artifact %s)", r.Generation.Number(), r.Artifact.Short())
}

// WatchLine says until when a release is watched. It is empty for the zero time.
func WatchLine(until time.Time) string {
	if until.IsZero() {
		return ""
	}
	return "  watched until " + until.Local().Format(time.DateTime) + ": the release is rolled back if it fails\n"
}

func automaticRollbackLine(reason string) string {
	if reason == "" {
		return ""
	}
	return "  automatic rollback: " + OneLine(reason) + "\n"
}

// RolledBackBy names an automatic rollback. Its record, back, may be nil.
func RolledBackBy(id string, back *starling.Deployment) string {
	text := "  rolled back automatically by " + id
	if back != nil && back.Rollback != nil {
		text += fmt.Sprintf(" (%s): %s", back.Phase, OneLine(back.Rollback.Reason))
	}
	return text + "\n"
}

// RevertingLine is empty if r is nil.
func RevertingLine(app string, r *starling.Reverting) string {
	if r == nil {
		return ""
	}
	text := fmt.Sprintf("%s is reverting from %s to the previous release (%s)", app, r.From, r.To.Short())
	if r.Machines > 0 {
		text += ", " + countOf(r.Machines, "machine") + " left"
	}
	return text + "; no rollback is needed\n"
}

// RollbackPlan says what a rollback would do.
func (s Style) RollbackPlan(p *starling.RollbackPlan) string {
	text := fmt.Sprintf("%s would go back from %s to %s\n", p.App, releaseLabel(p.From), releaseLabel(p.To))
	text += s.choose("", StateLine(p.To, p.RestoredState)) + s.Restored(p.Changes, p.Secrets)
	if len(p.Cancels) > 0 {
		text += "would cancel: " + strings.Join(p.Cancels, ", ") + "\n"
	}
	if len(p.ReplacedSecrets) > 0 {
		text += "would bring back replaced values of " + strings.Join(p.ReplacedSecrets, ", ") + ": choose with --secrets current or --secrets release\n"
	}
	if len(p.SkippedHooks) > 0 {
		text += "would skip hooks: " + strings.Join(p.SkippedHooks, ", ") + "\n"
	}
	if p.MaxUnavailable != "" {
		text += fmt.Sprintf("max_unavailable = %q applies, unless you add --at-once\n", p.MaxUnavailable)
	}
	if p.DeregisterDelay > 0 {
		text += fmt.Sprintf("deregister_delay = %q applies, unless you add --at-once\n", p.DeregisterDelay)
	}
	return text + "dry run: nothing was changed\n"
}

// Restored lists the settings and secrets that a rollback changes.
func (s Style) Restored(settings []starling.FieldChange, secrets []starling.SecretChange) string {
	if len(settings)+len(secrets) == 0 {
		return "settings and secrets stay the same\n"
	}
	var text string
	if len(settings) > 0 {
		text = "settings that go back:\n" + s.Changes(settings)
	}
	var versions []starling.FieldChange
	for _, c := range secrets {
		versions = append(versions, starling.FieldChange{Field: c.Name, Old: secretVersion(c.Old), New: secretVersion(c.New)})
	}
	if len(versions) > 0 {
		text += "secrets that go back:\n" + s.Changes(versions)
	}
	return text
}

func secretVersion(version uint64) string {
	if version == 0 {
		return ""
	}
	return fmt.Sprint("version ", version)
}
