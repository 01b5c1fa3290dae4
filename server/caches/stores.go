package caches

import "github.com/starlingdeploy/starling/pkg/starling"

// Caches implements httpapi.Caches: the caches of this region, by name. What they hold is
// known to the leader.
func (s *Service) Caches() []starling.CacheStatus {
	out := []starling.CacheStatus{}
	t := s.replica.LeaderTerm()
	for _, n := range s.replica.Members.Members() {
		if !n.Has(starling.RoleCache) {
			continue
		}
		c := starling.CacheStatus{Name: n.Name, Zone: n.Zone, Addr: n.Addr, Alive: n.Alive}
		if t != nil {
			t.State.Caches.Tell(&c, t.Now())
		}
		out = append(out, c)
	}
	return out
}
