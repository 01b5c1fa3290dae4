package raftfsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestWhenASkippedRegionMayRejoin(t *testing.T) {
	for story, want := range map[string]error{
		"v1:canary skip=asia":                        nil,
		"region-hooks v1:canary skip=asia":           nil,
		"region-hooks v1:canary skip=asia hook hook": starling.ErrConflict, // the post hooks have begun
		"v1:canary":                       starling.ErrConflict,
		"v1 restart:canary skip=asia":     starling.ErrConflict,
		"v1 v2 now skip=asia":             starling.ErrConflict,
		"v1:canary skip=asia lose=asia":   starling.ErrConflict,
		"v1:canary skip=asia remove=asia": starling.ErrConflict,
		"v1:canary skip=asia cancel":      starling.ErrConflict,
	} {
		w := playAtLevel(t, Level, story, "asia")
		wantError(t, story, w.attempt(TypeRegionRejoin, RegionRejoin{ID: w.fsm.View().NewestDeployment("web"), Region: "asia"}), want)
	}
}

func TestRegionRejoinsInItsFormerRole(t *testing.T) {
	for story, want := range map[string]string{
		"v1:fetching skip=asia skip=west rejoin=asia":          "asia east, leaving [], skipped [west]",
		"v1 in=east v2:fetching skip=asia rejoin=asia":         "east, leaving [asia west], skipped []",
		"v1:fetching skip=asia skip=west takeover rejoin=west": "west, leaving [], skipped [asia east]", // it was the last region
	} {
		d := playAtLevel(t, Level, story, "asia", "west").fsm.View().ActiveOf("web")[0]
		regions := joinNames(d.Regions, func(p starling.Placing) string { return p.Name })
		wantEqual(t, story, fmt.Sprintf("%s, leaving %v, skipped %v", regions, d.LeavingRegions, d.SkippedRegions), want)
	}
}

func TestRejoiningRegionRunsItsPreHookOnce(t *testing.T) {
	hooksOf := func(d *starling.Deployment) string {
		return joinNames(d.Hooks, func(h starling.HookRun) string { return h.Region + ":" + string(h.State) })
	}
	for story, want := range map[string]string{
		"v1:fetching skip=asia":          "", // no hook is due yet
		"v1:fetching skip=asia roll-out": "east:waiting asia:waiting",
		"v1:canary skip=asia":            "asia:waiting east:waiting",
		"v1:canary hook skip=asia":       "asia:done east:waiting",
	} {
		w := playAtLevel(t, Level, "region-hooks "+story, "asia")
		earlier := w.job("d1")
		before := hooksOf(earlier)
		wantEqual(t, story, hooksOf(w.play(t, "rejoin=asia").job("d1")), want)
		wantEqual(t, story+": an earlier view", hooksOf(earlier), before)
	}
}

func TestLostRegionIsRecordedAsSkippedFromLevel6(t *testing.T) {
	for story, skipped := range map[string]string{"lose=west v1:queued": "west", "v1:fetching takeover": "east", "in=west v1:fetching takeover": ""} {
		for level, want := range map[int]string{5: "", 6: skipped} {
			wantEqual(t, fmt.Sprint(story, " at level ", level), strings.Join(playAtLevel(t, level, story, "west").job("d1").SkippedRegions, " "), want)
		}
	}
}
