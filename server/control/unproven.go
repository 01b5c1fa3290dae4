package control

import (
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Most requests must fail in this many periods in a row, so that a burst of errors does not decide.
const (
	streakPeriod  = 5 * time.Second
	streakPeriods = 3
)

// streak counts the periods in a row in which most requests have failed. One without requests does not interrupt it.
type streak struct {
	at      time.Time
	total   starling.TrafficCounts
	periods int
}

func (s *streak) observe(total starling.TrafficCounts, now time.Time) {
	if now.Sub(s.at).Abs() < streakPeriod {
		return
	}
	requests, errors := total.Requests-s.total.Requests, total.Errors-s.total.Errors
	if s.at, s.total = now, total; requests <= 0 {
		return
	}
	if s.periods++; float64(errors) < mostlyFailingRate*float64(requests) {
		s.periods = 0
	}
}

// failsLikeUnproven returns a reason if the release keeps failing most requests, and no proven release serves for a
// comparison. That an unproven one fails them too is no sign of an outage: the two may have the same fault.
func (c *Deciding) failsLikeUnproven(a *analysis) string {
	if c.goal == nil || c.goal.TrialSince.IsZero() {
		return ""
	}
	var recent, total starling.TrafficCounts
	for _, p := range c.Dep.Regions {
		r, current := c.report(p.Name)
		for _, t := range r.Traffic.All() {
			if current && c.runsRelease(t.Deployment) {
				recent, total = recent.Add(t.Recent), total.Add(t.Total)
			}
		}
	}
	if warmingUp(&c.Dep.Spec.Deploy, c.Dep.EndedAt, c.Obs.Now) {
		recent.Errors -= recent.TimedOut
	}
	if a.failing.observe(total, c.Obs.Now); a.failing.periods < streakPeriods || !mostlyFails(recent) {
		return ""
	}
	return fmt.Sprintf("most requests fail: %d of %d in the last minute", recent.Errors, recent.Requests)
}
