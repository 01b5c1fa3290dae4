package control

import (
	"math"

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
