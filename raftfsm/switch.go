package raftfsm

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// LevelSwitch is the level needed to store the settings of DeploySpec.UsesSwitchSettings, which older servers would drop.
const LevelSwitch = 5

// LevelUpgrade is the level needed to store DeploySpec.Upgrade.
const LevelUpgrade = 5

// anySpec reports whether a command stores a deploy spec for which uses is true.
func anySpec(payload any, uses func(*starling.DeploySpec) bool) bool {
	switch p := payload.(type) {
	case AppApply:
		return uses(&p.App.Deploy)
	case Mirror:
		return slices.ContainsFunc(p.Batch.Apps, func(a *starling.App) bool { return a != nil && uses(&a.Deploy) }) ||
			slices.ContainsFunc(p.Batch.Goals, func(g *starling.Goal) bool { return g != nil && uses(&g.Deploy) }) ||
			slices.ContainsFunc(p.Batch.Releases, func(r *starling.Release) bool { return r != nil && uses(&r.Deploy) })
	}
	return false
}
