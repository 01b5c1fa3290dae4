package deploy

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// targetedRegions lists the regions that a spec's targets do not exclude, by name.
func (s *Service) targetedRegions(v raftfsm.View, spec *starling.DeploySpec) []string {
	return slices.DeleteFunc(s.replica.LiveRegions(v), spec.ExcludesRegion)
}

// RunningRegions lists the regions in which an app may be running, by name.
func (s *Service) RunningRegions(v raftfsm.View, app string) []string {
	return slices.DeleteFunc(s.replica.LiveRegions(v), func(region string) bool { return v.Excludes(app, region) })
}

// setRegions gives a deployment that is only planned the regions that a submission would get.
func (s *Service) setRegions(v raftfsm.View, d *starling.Deployment) {
	for _, name := range s.replica.LiveRegions(v) {
		d.Regions = append(d.Regions, starling.Placing{Name: name})
	}
	peers, err := s.replica.Raft.Peers()
	if err != nil {
		s.replica.Logger.Debug("cannot read the servers' levels; assuming that all are upgraded", "err", err)
	}
	if !slices.ContainsFunc(peers, func(p starling.RaftPeer) bool { return p.Level > 0 && p.Level < raftfsm.LevelScope }) {
		v.Scope(d)
	}
}

// surveyedRegions lists the regions to query for a deployment's effect on their machines. Targets that exclude every
// region are probably misspelt: then all are queried, so that the warning can suggest one.
func (s *Service) surveyedRegions(v raftfsm.View, d *starling.Deployment) []string {
	if len(s.targetedRegions(v, &d.Spec.Deploy)) == 0 {
		return s.replica.LiveRegions(v)
	}
	var names []string
	for _, p := range inOrder(d) {
		names = append(names, p.Name)
	}
	return names
}
