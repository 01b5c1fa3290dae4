package view

import (
	"fmt"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// RollbackPlan says what a rollback would do.
func (s Style) RollbackPlan(p *starling.RollbackPlan) string {
	text := fmt.Sprintf("%s would go back from %s to %s\n", p.App, releaseLabel(p.From), releaseLabel(p.To)) + s.Restored(p.Changes, p.Secrets)
	if len(p.Cancels) > 0 {
		text += "would cancel: " + strings.Join(p.Cancels, ", ") + "\n"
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
