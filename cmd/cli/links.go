package cli

import (
	"fmt"
	"io"

	"github.com/starlingdeploy/starling/internal/units"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// printLinks writes a table of links between regions after an empty line, or nothing if there are none.
func printLinks(w io.Writer, links []starling.RegionLink) error {
	if len(links) == 0 {
		return nil
	}
	fmt.Fprintln(w)
	return printTable(w, "LINK\tROUND TRIP\tLOSS\tTHROUGHPUT\tCONNECTIONS\tNOW", func(row func(...any)) {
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
