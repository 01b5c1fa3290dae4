package cell

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// ignoresRankLimits reports whether the machine's agent is known to use only the cutoff, and not rank limits.
func (e *entry) ignoresRankLimits() bool { return e.report.Node != "" && !e.report.RankLimits }

// selects reports whether the waves so far include a machine, by the rule that its agent applies.
func (a *appTally) selects(region string, n *starling.Node, leaving bool) bool {
	if a.entry(n.Name).ignoresRankLimits() {
		return a.goal.Cutoff.Selects(n.Name, a.goal.Deployment)
	}
	return a.goal.Selects(&starling.Node{Name: n.Name, Region: region, Zone: n.Zone}, leaving)
}

// noteWaveSupport records in the cell's report whether the leader may select its machines by zone. It does so only
// during a rollout with several waves.
func (a *appTally) noteWaveSupport(zoneless bool) {
	if len(a.goal.Deploy.Strategy.Waves) < 2 || a.goal.Cutoff == starling.CutoffAll {
		return
	}
	old := func(m target) bool { return m.entry.ignoresRankLimits() }
	a.merged.RankLimits = !slices.ContainsFunc(a.targets, old) && !slices.ContainsFunc(a.leavers, old)
	a.merged.Zoneless = zoneless
}
