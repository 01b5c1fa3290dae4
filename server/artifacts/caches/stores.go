package caches

import "github.com/starlingdeploy/starling/pkg/starling"

// Caches implements httpapi.Caches. It lists this region's caches by name. Only the leader reports their contents.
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
