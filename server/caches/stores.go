package server

import (
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Caches implements httpapi.Backend: the caches of this region, by name. What they hold is
// known to the leader.
func (s *Server) Caches() []starling.CacheStatus {
	out := []starling.CacheStatus{}
	t := s.leaderTerm()
	for _, n := range s.cfg.Members.Members() {
		if !n.Has(starling.RoleCache) {
			continue
		}
		c := starling.CacheStatus{Name: n.Name, Zone: n.Zone, Addr: n.Addr, Alive: n.Alive}
		if t != nil {
			t.state.Caches.Tell(&c, t.now())
		}
		out = append(out, c)
	}
	return out
}
