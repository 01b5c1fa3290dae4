package server

import (
	"cmp"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// warningSources lists all that warns. A source answers from memory, is called on followers too, and leaves the region out.
func (s *Server) warningSources() []func() []starling.Warning {
	return []func() []starling.Warning{s.reportedWarnings, s.memberWarnings, s.versionWarnings, s.expiryWarnings, s.Trail.Warnings}
}

// Warnings implements httpapi.Backend: this region's, and at a leader then those of the others.
func (s *Server) Warnings() []starling.Warning {
	out := s.ownWarnings()
	if t := s.leaderTerm(); t != nil {
		out = append(out, t.state.Dirs.Warnings(t.now())...)
	}
	return out
}

func (s *Server) ownWarnings() []starling.Warning {
	var out []starling.Warning
	for _, source := range s.warningSources() {
		for _, w := range source() {
			w.Region = s.cfg.Region
			out = append(out, w)
		}
	}
	slices.SortStableFunc(out, func(a, b starling.Warning) int { return cmp.Compare(a.Kind, b.Kind) })
	return out
}
