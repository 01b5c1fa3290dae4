// Package hookenv decides which of an app's secrets a region or deployment hook gets.
// Servers grant secrets by this rule, and the CLI warns of the others.
package hookenv

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Matches reports whether an env_for block applies to a hook in a region. A hook has no name, zone, rack or tags.
func Matches(block starling.EnvFor, region string) bool {
	sel, err := starling.StoredSelector(block.Targets)
	return err == nil && sel.Matches(&starling.Node{Region: region})
}

// Secrets returns the secrets that a hook lists, and those of deploy.secrets that its variables or arguments refer to, sorted.
// The spec must have the hook's block.
func Secrets(d *starling.DeploySpec, run *starling.HookRun) []string {
	hook := run.Of(&d.Hooks)
	names := slices.Clone(hook.Secrets)
	collect := func(name string) (string, bool) {
		if slices.Contains(d.Secrets, name) {
			names = append(names, name)
		}
		return "", true
	}
	starling.ExpandArgs(run.Command(&d.Hooks), collect)
	for _, text := range hook.Env {
		starling.Expand(text, collect)
	}
	for _, block := range append([]starling.EnvFor{{Env: d.Env}}, d.EnvFor...) {
		if !Matches(block, run.Region) {
			continue
		}
		for name, text := range block.Env {
			if _, overridden := hook.Env[name]; !overridden {
				starling.Expand(text, collect)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
