package server

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// targetedRegions lists the regions that a spec's targets do not exclude, by name.
func (s *Server) targetedRegions(v raftfsm.View, spec *starling.DeploySpec) []string {
	return slices.DeleteFunc(s.partaking(v), spec.ExcludesRegion)
}

// runningRegions lists the regions in which an app may be running, by name.
func (s *Server) runningRegions(v raftfsm.View, app string) []string {
	return slices.DeleteFunc(s.partaking(v), func(region string) bool { return v.Excludes(app, region) })
}

// setRegions gives a deployment that is only planned the regions that a submission would get.
func (s *Server) setRegions(v raftfsm.View, d *starling.Deployment) {
	for _, name := range s.partaking(v) {
		d.Regions = append(d.Regions, starling.Placing{Name: name})
	}
	peers, err := s.cfg.Raft.Peers()
	if err != nil {
		s.cfg.Logger.Debug("cannot read the servers' levels; assuming that all are upgraded", "err", err)
	}
	if !slices.ContainsFunc(peers, func(p starling.RaftPeer) bool { return p.Level > 0 && p.Level < raftfsm.LevelScope }) {
		v.Scope(d)
	}
}

// surveyedRegions lists the regions to ask what a deployment does to their machines. Targets that
// exclude every region are probably misspelt: then all are asked, so that the warning can suggest one.
func (s *Server) surveyedRegions(v raftfsm.View, d *starling.Deployment) []string {
	if len(s.targetedRegions(v, &d.Spec.Deploy)) == 0 {
		return s.partaking(v)
	}
	var names []string
	for _, p := range inOrder(d) {
		names = append(names, p.Name)
	}
	return names
}
