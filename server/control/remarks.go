package control

import (
	"math"
	"strings"

	"github.com/starlingdeploy/starling/internal/cell"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// boundRemarks limits the remarks in a report of a cell or a region, and drops those with impossible counts.
func boundRemarks(groups []starling.RemarkGroup, region string) (out []starling.RemarkGroup) {
	const maxNodeBytes = 63
	for _, g := range groups[:min(len(groups), starling.MaxRemarkCauses)] {
		if g.Machines > 0 && g.Machines <= math.MaxInt32 {
			g.Region, g.Node = region, starling.Clip(g.Node, maxNodeBytes)
			g.Cause, g.Text = cell.ClipCode(g.Cause), starling.Clip(g.Text, starling.MaxRemarkBytes)
			out = append(out, g)
		}
	}
	return out
}

// remarks merges those of all regions, while the deployment rolls out.
func (c *Deciding) remarks() (all []starling.RemarkGroup) {
	if c.Dep.Phase != starling.PhaseRollingOut {
		return nil
	}
	for _, p := range c.Dep.Regions {
		if r, ok := c.report(p.Name); ok && c.Obs.Now.Sub(r.At) < RegionSeenWithin {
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
