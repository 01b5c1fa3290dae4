package control

import (
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control/bounds"
)

// remarks merges those of all regions, while the deployment rolls out.
func (c *Deciding) remarks() (all []starling.RemarkGroup) {
	if c.Dep.Phase != starling.PhaseRollingOut {
		return nil
	}
	for _, p := range c.Dep.Regions {
		if r, ok := c.report(p.Name); ok && c.Obs.Now.Sub(r.At) < bounds.RegionSeenWithin {
			all = starling.AddRemarks(all, r.Remarks...)
		}
	}
	return all
}

// remarkLines returns one line for each cause.
func (c *Deciding) remarkLines() (lines []string) {
	for _, r := range c.remarks() {
		lines = append(lines, strings.Join(strings.Fields(r.String()), " "))
	}
	return lines
}
