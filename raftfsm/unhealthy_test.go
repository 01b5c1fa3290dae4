package raftfsm

import (
	"fmt"
	"testing"
)

func TestUnhealthyReleaseStaysOnTrial(t *testing.T) {
	w := playTrials(t, "v1 v2")
	w.do(TypeUnhealthy, Unhealthy{App: "web", Generation: goalOf(t, w.driver, "web").Generation, Reason: "slow"})
	wantEqual(t, "states", w.releaseStates(), "v1:proven v2:trial")
}

func TestStoredEventsPassOverFailedWatchesFromLevel8(t *testing.T) {
	for _, c := range []struct {
		level     int
		story, to string
	}{
		{7, revertedAfterOthers, "3"},
		{8, revertedAfterOthers, "1"},
		{8, "machine-hook v3 v1 v4 skip-hooks done v2 watch-fails done v1", "3"},
	} {
		w := playAtLevel(t, c.level, "watched "+c.story)
		before := w.index
		w.do(TypeUnhealthy, Unhealthy{App: "web", Generation: goalOf(t, w.driver, "web").Generation, Reason: "slow"})
		wantEqual(t, fmt.Sprint(c), w.eventsSince(before), []string{"deployment.unhealthy slow. To roll back, run `starling rollback web --to " + c.to + "`"})
	}
}
