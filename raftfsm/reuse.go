package raftfsm

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// LevelReuse is the level needed for source.paths, for workers that reuse earlier builds, and for the commit in a goal.
const LevelReuse = 5

func needsReuse(payload any) bool {
	hasPaths := func(a *starling.App) bool { return a != nil && a.Source.Paths != nil }
	switch p := payload.(type) {
	case AppApply:
		return hasPaths(&p.App)
	case Mirror:
		return slices.ContainsFunc(p.Batch.Apps, hasPaths)
	case Submit:
		return p.NoReuse
	case JobComplete:
		return p.Reused
	}
	return false
}

// commitForGoal returns sha if all servers store it in goals.
func (t *tx) commitForGoal(sha string) string {
	if t.meta.Level < LevelReuse {
		return ""
	}
	return sha
}
