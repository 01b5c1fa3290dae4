package requests

import (
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// backlogTime is how long the requests that have waited for a start may take after it. A shorter start has no backlog.
const backlogTime = time.Second

// start is the last time that the app was starting outside a switch, as after a boot.
type start struct {
	active       bool
	launched     bool // a process has started under this agent; adopted ones have served all along
	began, ended time.Time
}

// SetStarting says whether the app is within the time that it may take to start. Its requests and crashes in that time
// are in the metrics, but not in the reports of an app with a traffic block.
func (t *Tracker) SetStarting(starting bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch s, now := &t.start, time.Now(); {
	case starting == s.active:
	case starting:
		s.active, s.began = true, now
	default:
		if s.active = false; s.launched && now.Sub(s.began) >= backlogTime {
			s.ended = now
			t.schedule(backlogTime)
		}
	}
}

// Launching notes that a process of the app is about to start.
func (t *Tracker) Launching() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.start.launched = true
}

// evidence returns the part of c, counted from since on, by which a release may be judged. It omits the requests during a start
// and its backlog, and the latencies during the warm-up.
func (s *start) evidence(c starling.TrafficCounts, since time.Time, release *starling.Goal) starling.TrafficCounts {
	switch settings := release.Deploy.Strategy.Traffic; {
	case settings == nil, !s.launched, !s.active && s.ended.IsZero():
	case s.active, since.Before(s.ended.Add(backlogTime)):
		return starling.TrafficCounts{}
	case since.Before(s.ended.Add(settings.WithDefaults().WarmUp.D())):
		c.Latency, c.UsualLatency = nil, 0
	}
	return c
}
