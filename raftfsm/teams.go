package raftfsm

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// LevelTeams is the level needed for private apps, grants limited by machine tags, and Approvers.ExcludePusher and
// Stop. Older servers would drop these restrictions.
const LevelTeams = 5

// NeedsTeams reports whether a command's payload needs LevelTeams.
func NeedsTeams(payload any) bool {
	app := func(a *starling.App) bool {
		if a == nil || a.Deploy.Strategy.Approvers == nil {
			return false
		}
		return a.Deploy.Strategy.Approvers.ExcludePusher || a.Deploy.Strategy.Approvers.Stop
	}
	grant := func(g *starling.Grant) bool {
		return g != nil && (len(g.MachineTags) > 0 || slices.Contains(g.Acts, starling.ActInspect))
	}
	rule := func(r starling.Rule) bool { return r.Private || grant(&r.Grant) }
	switch p := payload.(type) {
	case AppApply:
		return app(&p.App)
	case RulesApply:
		return slices.ContainsFunc(p.Rules, rule)
	case *starling.RuleSet:
		return slices.ContainsFunc(p.Rules, rule)
	case TokenCreate:
		return grant(p.Token.Grant)
	case Mirror:
		return slices.ContainsFunc(p.Batch.Apps, app) ||
			slices.ContainsFunc(p.Batch.Deployments, func(d *starling.Deployment) bool { return d != nil && app(&d.Spec) }) ||
			slices.ContainsFunc(p.Batch.Tokens, func(k *starling.Token) bool { return k != nil && grant(k.Grant) })
	}
	return false
}

// UsedGroups returns the groups that rules and apps' approvers name.
func (v View) UsedGroups() map[string]bool {
	used := map[string]bool{}
	add := func(groups []string) {
		for _, g := range groups {
			used[g] = true
		}
	}
	for _, r := range v.Rules().Rules {
		add(r.Groups)
	}
	for _, app := range v.Apps() {
		if a := app.Deploy.Strategy.Approvers; a != nil {
			add(a.Groups)
		}
	}
	return used
}
