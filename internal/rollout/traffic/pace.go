package traffic

import (
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Intervals between a machine's readings of its counts.
const (
	FastInterval     = 250 * time.Millisecond
	AnalysisInterval = time.Second
	IdleInterval     = 10 * time.Second

	fastPeriod = 10 * time.Second
)

// Interval returns how often a machine reports changed counts. changed is when it last switched or got a new revision of
// the goal. Machines do not learn when a deployment ends, so they estimate it.
func Interval(g *starling.Goal, changed, now time.Time) time.Duration {
	if g == nil || g.Deploy.Strategy.Traffic == nil || !g.Stage.AtLeast(starling.StageActivate) || g.IsRevert() {
		return IdleInterval
	}
	switch t, age := g.Deploy.Strategy.Traffic.WithDefaults(), now.Sub(changed); {
	case age < fastPeriod:
		return FastInterval
	case age < longestWait(t)+t.Watch.D(), g.Cutoff != starling.CutoffAll && now.Before(g.Deadline):
		return AnalysisInterval
	}
	return IdleInterval
}

// WatchInterval is the Interval that the watch of a running release needs, whatever the app's goal is. release may be nil.
func WatchInterval(release *starling.Goal, started, now time.Time) time.Duration {
	if release == nil || release.Deploy.Strategy.Traffic == nil {
		return IdleInterval
	}
	if t := release.Deploy.Strategy.Traffic.WithDefaults(); t.Watch > 0 && now.Sub(started) < longestWait(t)+t.Watch.D() {
		return AnalysisInterval
	}
	return IdleInterval
}
