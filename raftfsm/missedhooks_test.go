package raftfsm

import (
	"fmt"
	"slices"
	"testing"
)

func TestRegionIsHeldUntilItsPreHookHasRun(t *testing.T) {
	asia := []string{"asia"}
	for _, c := range []struct {
		level          int
		story          string
		held, reported []string // by the goal, and by the last deployment
		missed         bool
	}{
		{level: 6, story: "region-hook v1 restart"},
		{level: 6, story: "region-hook v1:canary skip=asia done", held: asia, missed: true},
		{level: 6, story: "region-hook v1:canary skip=asia done stop", missed: true},
		{level: 6, story: "region-hook v1 v2 now drop=asia done", held: asia, reported: asia, missed: true},
		{level: 5, story: "region-hook v1 v2 now drop=asia done"},
	} {
		w, name := playAtLevel(t, c.level, c.story, "asia"), fmt.Sprint(c.story, " at level ", c.level)
		g := goalOf(t, w.driver, "web")
		_, missed := w.fsm.View().MissedHook("web", "asia")
		if reported := w.job(g.Deployment).HeldRegions; !slices.Equal(g.Held, c.held) || !slices.Equal(reported, c.reported) || missed != c.missed {
			t.Errorf("%s: held %v, reported %v, missed: %t", name, g.Held, reported, missed)
		}
	}
}

func TestRegionThatHasMissedItsHookStaysHeldInARestart(t *testing.T) {
	w := playAtLevel(t, Level, "region-hook v1:canary skip=asia done restart", "asia")
	wantEqual(t, "held", goalOf(t, w.driver, "web").Held, []string{"asia"})
	wantEqual(t, "reported", w.job("d2").HeldRegions, []string{"asia"})
}
