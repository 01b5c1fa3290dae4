// Package rollbackdiff lists the settings and secrets that a rollback restores. Servers use it for previews, and the
// command line after a submission.
package rollbackdiff

import (
	"maps"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Settings compares a rollback with the deployment that it replaces. It omits what only controls a rollout, and
// what servers have removed from either spec.
func Settings(from, rollback *starling.Deployment) []starling.FieldChange {
	old, restored := from.Spec.Deploy.WithoutHosts(), rollback.Spec.Deploy.WithoutHosts()
	old.Strategy, old.Deadline, old.SecretVersions = restored.Strategy, restored.Deadline, restored.SecretVersions
	old.DeregisterDelay = restored.DeregisterDelay // the app's current one applies
	if old.Targets == starling.StoppedTargets {
		old.Targets = restored.Targets
	}
	changes := starling.DiffSpecs(&starling.App{Deploy: old}, &starling.App{Deploy: restored})
	return slices.DeleteFunc(changes, func(c starling.FieldChange) bool {
		return strings.HasPrefix(c.Field, "deploy.hooks.") && (c.Old == "" && lacksHooks(from) || c.New == "" && lacksHooks(rollback))
	})
}

func lacksHooks(d *starling.Deployment) bool { return d.Order != "" || len(d.SkippedHooks) > 0 }

// Secrets returns the secrets whose versions differ, sorted by name.
func Secrets(from, rollback *starling.Deployment) []starling.SecretChange {
	old, restored := from.Spec.Deploy.SecretVersions, rollback.Spec.Deploy.SecretVersions
	names := slices.AppendSeq(slices.Collect(maps.Keys(old)), maps.Keys(restored))
	slices.Sort(names)
	changes := []starling.SecretChange{}
	for _, name := range slices.Compact(names) {
		if old[name] != restored[name] {
			changes = append(changes, starling.SecretChange{Name: name, Old: old[name], New: restored[name]})
		}
	}
	return changes
}
