package cell

import (
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// mergeTraffic merges the request counts of the live targets, whichever generation they report on.
func (a *appTally) mergeTraffic(now time.Time) *starling.TrafficReport {
	reports := map[string]*starling.TrafficReport{}
	for _, m := range a.targets {
		if r := m.entry.report.Traffic; r != nil {
			reports[m.entry.node] = r
		}
	}
	return a.traffic.Merge(reports, a.goal.Deployment, now)
}
