package fleet

import "time"

// Each machine fetches and verifies every feed. While many deployments run at once, a server therefore
// combines their changes, so that the machines' work per second does not grow with the number of apps.
const (
	unpacedGoals     = 32 // smaller feeds are never delayed
	feedPausePerGoal = 2 * time.Millisecond
	maxFeedPause     = time.Second
	feedBurst        = 16 // feeds without a pause: more than one deployment needs
)

// feedPacer is a token bucket of feeds.
type feedPacer struct{ fullAt time.Time }

// published records a feed, and returns the pause before the next one.
func (p *feedPacer) published(goals int, now time.Time) time.Duration {
	if goals <= unpacedGoals {
		return 0
	}
	cost := min(time.Duration(goals)*feedPausePerGoal, maxFeedPause)
	used := min(max(p.fullAt.Sub(now), 0), feedBurst*cost) + cost
	p.fullAt = now.Add(used)
	return max(used-feedBurst*cost, 0)
}
