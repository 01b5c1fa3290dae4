package server

import (
	"cmp"
	"slices"

	"github.com/starlingdeploy/starling"
)

// warningSources lists all that warns. A source answers from memory, is called on followers too, and leaves the region out.
func (s *Server) warningSources() []func() []starling.Warning {
	return []func() []starling.Warning{}
}

// Warnings implements httpapi.Backend.
func (s *Server) Warnings() []starling.Warning {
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
