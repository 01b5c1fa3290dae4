package view

import (
	"fmt"

	"github.com/starlingdeploy/starling/internal/config/units"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Links is a table of links between regions after an empty line, or empty if there are none.
func (s Style) Links(links []starling.RegionLink) string {
	if len(links) == 0 {
		return ""
	}
	return "\n" + s.Table("LINK\tROUND TRIP\tLOSS\tTHROUGHPUT\tCONNECTIONS\tNOW", func(row func(...any)) {
		for _, l := range links {
			rtt, loss, rate, state := "-", "-", "-", "idle"
			if l.RTTMS > 0 {
				rtt, loss = fmt.Sprintf("%.1f ms", l.RTTMS), fmt.Sprintf("%.2f %%", 100*l.Loss)
			}
			if l.BytesPerSecond > 0 {
				rate = units.FormatRate(l.BytesPerSecond)
			}
			if l.Active {
				state = "active"
			}
			row(l.From+"→"+l.To, rtt, loss, rate, l.Connections, state)
		}
	})
}
