package goaldiff

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestTrackerFindsExactlyTheDifferences(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var tracker Tracker
		current := map[string]*starling.Goal{}
		for range 4 {
			var goals, wantChanged []*starling.Goal
			var wantRemoved []string
			for _, app := range []string{"a", "a-b", "b", "c"} {
				switch action := rapid.IntRange(0, 2).Draw(t, app); {
				case action == 0:
					current[app] = &starling.Goal{App: app}
					wantChanged = append(wantChanged, current[app])
				case action == 1 && current[app] != nil:
					current[app], wantRemoved = nil, append(wantRemoved, app)
				}
				if current[app] != nil {
					goals = append(goals, current[app])
				}
			}
			if changed, removed := tracker.Next(goals); !slices.Equal(changed, wantChanged) || !slices.Equal(removed, wantRemoved) {
				t.Fatalf("got %v and %v, want %v and %v", changed, removed, wantChanged, wantRemoved)
			}
		}
	})
}
