package cell

import (
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// leaverReportTimeout is how long to wait for a report from a machine that must stop an app. Agents report within a second
// of receiving the goal.
const leaverReportTimeout = 20 * time.Second

// saysLeaving reports whether a machine that the goal does not target has reported that it has the app.
func (a *appTally) saysLeaving(node string) bool {
	e := a.entries[node]
	return e != nil && e.report.Leaving && e.report.Generation == a.goal.Generation
}

// countLeavers counts the machines from which the goal removes the app. As with targets, a failed machine always
// counts as due, and one that has stopped the app counts as stopped only once its wave has started.
func (a *appTally) countLeavers(region string, now time.Time) {
	a.until = time.Time{}
	c := &a.merged.Counts
	for _, m := range a.leavers {
		r := &m.entry.report
		heard := r.Leaving && r.Generation == a.goal.Generation
		silent := !heard && r.Generation.Compare(a.goal.Generation) <= 0 // a machine with a newer goal ignores this one
		if end := a.since.Add(leaverReportTimeout); silent && !now.Before(end) {
			c.AbsentLeaving++ // it may have missed the goal
			continue
		} else if silent {
			a.until = end
		}
		m.leaving = true
		a.await(m)
		failed := heard && r.State == starling.MachineFailed
		c.Leaving.Target++
		if m.due || failed {
			c.Leaving.Due++
		}
		switch {
		case failed:
			c.Leaving.Failed++
			if len(c.Samples) < starling.MaxFailureSamples {
				sample := sampleOf(region, r)
				sample.Reason = "stop the app: " + r.Reason
				c.Samples = append(c.Samples, sample)
			}
		case heard && m.due && r.State == starling.MachineHealthy:
			c.Leaving.Stopped++
		}
	}
}
