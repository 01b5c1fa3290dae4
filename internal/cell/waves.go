package cell

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// ignoresRankLimits reports whether the machine's agent is known to go by the cutoff alone.
func (e *entry) ignoresRankLimits() bool { return e.report.Node != "" && !e.report.RankLimits }

// selects reports whether a machine's agent finds itself in the waves so far.
func (a *appTally) selects(region string, n *starling.Node, leaving bool) bool {
	if a.entry(n.Name).ignoresRankLimits() {
		return a.goal.Cutoff.Selects(n.Name, a.goal.Deployment)
	}
	return a.goal.Selects(&starling.Node{Name: n.Name, Region: region, Zone: n.Zone}, leaving)
}

// noteWaveSupport tells the leader whether it may select the cell's machines by zone, while that matters.
func (a *appTally) noteWaveSupport(members []starling.Node) {
	if len(a.goal.Deploy.Strategy.Waves) < 2 || a.goal.Cutoff == starling.CutoffAll {
		return
	}
	old := func(m target) bool { return m.entry.ignoresRankLimits() }
	a.merged.RankLimits = !slices.ContainsFunc(a.targets, old) && !slices.ContainsFunc(a.leavers, old)
	a.merged.Zoneless = slices.ContainsFunc(members, func(n starling.Node) bool { return n.Alive && n.Zone == "" })
}
