package control

import (
	"testing"
	"time"
)

func TestANewLeaderWaitsThreeSecondsForOtherRegions(t *testing.T) {
	w := newWorld(t, 1)
	w.addRegion("west", 0)
	w.addRegion("north", 0).cutOff = true
	w.elect(w.testRegion)
	want := func(informed bool, regions ...string) {
		t.Helper()
		if w.leader.Informed(regions, w.Now) != informed {
			t.Errorf("after %s, informed of %v: %t", w.Now.Sub(w.leader.Since), regions, !informed)
		}
	}
	want(false) // its cell has not reported
	w.advance(3*time.Second - 1)
	want(true, "west")
	want(false, "west", "north")
	w.skip(1)
	want(true, "west", "north")
}
