package fleet

import (
	"testing"
	"time"
)

func TestOnlySustainedChangesOfLargeFeedsArePaced(t *testing.T) {
	for goals, want := range map[int]time.Duration{unpacedGoals: 0, 300: 600 * time.Millisecond, 10_000: maxFeedPause} {
		var p feedPacer
		now := time.Unix(0, 0)
		for range 2 {
			for i := range 3 * feedBurst {
				pause := p.published(goals, now)
				if i < feedBurst && pause != 0 || i >= feedBurst && pause != want {
					t.Fatalf("%d goals: a pause of %s after feed %d", goals, pause, i)
				}
				now = now.Add(pause)
			}
			now = now.Add(feedBurst * maxFeedPause)
		}
	}
}
