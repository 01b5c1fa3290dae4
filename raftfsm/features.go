package raftfsm

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// LevelAnyWatch covers starling.DeploySpec.HasWatchThatLevel9Refuses.
const LevelAnyWatch = 10

// LevelAssets covers starling.DeploySpec.HasAssetSettings.
const LevelAssets = 10

// LevelCurrentSecrets covers Submit.CurrentSecrets.
const LevelCurrentSecrets = 10

// LevelDisabled covers starling.Strategy.Disabled.
const LevelDisabled = 10

// LevelReadRoutes covers tokens with starling.ActReadRoutes.
const LevelReadRoutes = 10

// LevelTrial covers Revert.Release.
const LevelTrial = 10

// feature is payload content that servers below a level would drop or misread.
type feature struct {
	level  int
	usedBy func(payload any) bool
}

// features lists what raises a command's level above MinLevel and that of its type. The order of rows does not matter.
// A row is deleted when MinLevel reaches its level.
var features = []feature{
	{LevelAnyWatch, inApps(func(a *starling.App) bool { return a.Deploy.HasWatchThatLevel9Refuses() })},
	{LevelAssets, inApps(func(a *starling.App) bool { return a.Deploy.HasAssetSettings() })},
	{LevelDisabled, inApps(func(a *starling.App) bool { return len(a.Deploy.Strategy.Disabled) > 0 })},
	{LevelSchedules, inApps(func(a *starling.App) bool { return len(a.Deploy.Jobs) > 0 })},
	{LevelProcessTargets, inApps(func(a *starling.App) bool { return a.Deploy.HasProcessTargets() })},
	{LevelProcessTargets, func(payload any) bool { p, _ := payload.(Submit); return p.OnlyScales }},
	{LevelLongJoinToken, isLongJoinToken},
	{LevelTrial, func(payload any) bool { p, _ := payload.(Submit); return p.Revert != nil && !p.Revert.Release.IsZero() }},
	{LevelTrial, func(payload any) bool { p, _ := payload.(Revert); return !p.Release.IsZero() }},
	{LevelPass, func(payload any) bool { p, _ := payload.(Submit); return p.PassQueue }},
	{LevelCurrentSecrets, func(payload any) bool { p, _ := payload.(Submit); return p.CurrentSecrets }},
	{LevelReadRoutes, func(payload any) bool { p, _ := payload.(TokenCreate); return p.Token.ReadsRoutes() }},
	{LevelReadRoutes, func(payload any) bool {
		p, _ := payload.(Mirror)
		return anyRecord(p.Batch.Tokens, (*starling.Token).ReadsRoutes)
	}},
}

// requiredLevel returns the level of a command with this payload.
func requiredLevel(among []feature, payload any) int {
	level := MinLevel
	for _, f := range among {
		if f.level > level && f.usedBy(payload) {
			level = f.level
		}
	}
	return level
}

// AppLevel returns the level that every region must support before it gets a copy of an app.
func AppLevel(app *starling.App) int { return requiredLevel(features, AppApply{App: *app}) }

// inApps tests the apps of each payload that stores some.
func inApps(uses func(*starling.App) bool) func(any) bool {
	return func(payload any) bool {
		switch p := payload.(type) {
		case AppApply:
			return uses(&p.App)
		case Mirror:
			return anyRecord(p.Batch.Apps, uses)
		case Reconcile:
			return uses(&p.Records.App)
		case starling.Differences:
			return slices.ContainsFunc(p.Apps, func(r starling.AppRecords) bool { return uses(&r.App) })
		}
		return false
	}
}
