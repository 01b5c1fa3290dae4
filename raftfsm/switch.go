package raftfsm

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// LevelSwitch is the level needed to store the settings of DeploySpec.UsesSwitchSettings, which older servers would drop.
const LevelSwitch = 5

// usesSwitchSettings reports whether a command needs LevelSwitch.
func usesSwitchSettings(payload any) bool {
	switch p := payload.(type) {
	case AppApply:
		return p.App.Deploy.UsesSwitchSettings()
	case Mirror:
		return slices.ContainsFunc(p.Batch.Apps, func(a *starling.App) bool { return a != nil && a.Deploy.UsesSwitchSettings() }) ||
			slices.ContainsFunc(p.Batch.Goals, func(g *starling.Goal) bool { return g != nil && g.Deploy.UsesSwitchSettings() }) ||
			slices.ContainsFunc(p.Batch.Releases, func(r *starling.Release) bool { return r != nil && r.Deploy.UsesSwitchSettings() })
	}
	return false
}
