package cell

import "github.com/starlingdeploy/starling/pkg/starling"

// selects reports whether the waves so far include a machine.
func (a *appTally) selects(region string, n *starling.Node, leaving bool) bool {
	return a.goal.Selects(&starling.Node{Name: n.Name, Region: region, Zone: n.Zone}, leaving)
}

// noteWaveSupport records in the cell's report whether the leader may select the cell's machines by zone. It does so only
// during a rollout with several waves.
func (a *appTally) noteWaveSupport(zoneless bool) {
	if len(a.goal.Deploy.Strategy.Waves) < 2 || a.goal.Cutoff == starling.CutoffAll {
		return
	}
	a.merged.RankLimits, a.merged.Zoneless = true, zoneless
}
