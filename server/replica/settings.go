package server

import "cmp"

// SetRegions replaces Config.Regions, and keeps the map. A region that has been heard of stays known without it.
func (s *Server) SetRegions(regions map[string][]string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.newRegions.Store(&regions)
	if s.term != nil {
		s.term.state.SetRegions(regions)
	}
}

func (s *Server) configuredRegions() map[string][]string {
	return *cmp.Or(s.newRegions.Load(), &s.cfg.Regions)
}

// SetHistory replaces Config.History.
func (s *Server) SetHistory(h History) error {
	if err := h.setDefaults(); err != nil {
		return err
	}
	s.newHistory.Store(&h)
	return nil
}

func (s *Server) configuredHistory() *History { return cmp.Or(s.newHistory.Load(), &s.cfg.History) }
