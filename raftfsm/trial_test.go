package raftfsm

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// playTrials plays a story whose releases are watched for a minute, and record their states.
func playTrials(t *testing.T, story string) *wayBack {
	t.Helper()
	w := newStoredWayBack(t, LevelTrial)
	w.trials = true
	return w.play(t, "watched "+story)
}

// releaseStates lists the releases, oldest first. A stop has no state.
func (w *wayBack) releaseStates() string {
	releases := w.fsm.View().JudgedReleases("web", w.clock)
	slices.Reverse(releases)
	return joinNames(releases, func(r *starling.Release) string { return storyArtifact(r.Artifact) + ":" + string(r.State) })
}

func TestStatesOfReleases(t *testing.T) {
	for name, c := range map[string]struct{ story, states, watchOf string }{
		"a new release is on trial":             {"v1 v2", "v1:proven v2:trial", "d2"},
		"its watch proves it":                   {"v1 v2 60s", "v1:proven v2:proven", ""},
		"a replaced one stays on trial":         {"v1 v2 v3 60s", "v1:proven v2:trial v3:proven", ""},
		"a stopped one stays on trial":          {"v1 v2 stop 60s", "v1:proven v2:trial v2:", ""},
		"other settings begin another trial":    {"v1 v2 60s run=b v2", "v1:proven v2:proven v2:trial", "d3"},
		"the last proven one returns, watched":  {"v1 v2 v1", "v1:proven v2:trial v1:proven", "d3"},
		"a repetition continues the watch":      {"v1 v2 v2", "v1:proven v2:trial v2:trial", "d2"},
		"a repetition of a proven one":          {"v1 v1", "v1:proven v1:proven", ""},
		"a repetition of a rejected one":        {"v1 v2 give-up v2", "v1:proven v2:trial v2:trial", "d3"},
		"a repetition does not suspend a watch": {"v1 v2 v2:canary 60s", "v1:proven v2:proven", ""},
		"a restart does not suspend it":         {"machine-hook v1 v2 v3 skip-hooks done restart", "v1:proven v2:trial v3:rejected v2:trial", "d4"},
		"a download does not suspend it":        {"v1 v2 30s v3:fetching cancel 30s", "v1:proven v2:proven", ""},
		"a rollout suspends it":                 {"v1 v2 v3:canary 60s", "v1:proven v2:trial", ""},
		"any rollback suspends it":              {"v1 v2 to=2 60s", "v1:proven v2:trial", ""},
		"a revert renews it in full":            {"v1 v2 30s v3:canary cancel 30s", "v1:proven v2:trial", "d2"},
		"a revert renews no completed watch":    {"v1 v2 60s v3:canary cancel", "v1:proven v2:proven", ""},

		"a crash rejects an earlier record": {"v1 v2 v3 v2:canary crash", "v1:proven v2:rejected v3:trial", "d3"},
		"but not the running release":       {"v1 v2 v2:canary crash", "v1:proven v2:trial", "d2"},
		"nor a proven one":                  {"v1 v2 v1:canary crash", "v1:proven v2:trial", "d2"},
		"nor one that no machine has run":   {"v1 v2 v3 v2:fetching crash", "v1:proven v2:trial v3:trial", "d3"},
		"nor one that a person restores":    {"v1 v2 v3 now crash", "v1:proven v2:trial v3:trial", "d3"},
		"another failure rejects nothing":   {"v1 v2 v3 v2:canary abort", "v1:proven v2:trial v3:trial", "d3"},

		"a person's rollback rejects":          {"v1 v2 now done", "v1:proven v2:rejected v1:proven", ""},
		"an automatic one is always watched":   {"v1 v2 fails done", "v1:proven v2:rejected v1:proven", "d3"},
		"a restored release resumes its trial": {"v1 v2 v3 now done", "v1:proven v2:trial v3:rejected v2:trial", "d4"},
		"without an analysis, it is proven":    {"v1 v2 v3 no-traffic now done", "v1:proven v2:proven v3:rejected v2:proven", ""},
		"it has its newest record's state":     {"v1 v2 v3 v2 60s v4:canary to=2 done", "v1:proven v2:proven v3:trial v2:proven v2:proven", ""},
		"a queued rollback rejects nothing":    {"v1 v2 back", "v1:proven v2:trial v1:proven", ""},
		"nor does one to the running release":  {"v1 v2 to=2 done", "v1:proven v2:trial v2:trial", "d3"},
		"a chosen rejected one is not watched": {"v1 v2 now done to=2 done", "v1:proven v2:trial v1:proven v2:trial", ""},
		"one that was proven is proven again":  {"v1 v2 60s now done to=2 done", "v1:proven v2:proven v1:proven v2:proven", ""},
		"a stop keeps a rollback's release":    {"v1 v2 v3 now stop-now", "v1:proven v2:trial v3:trial v2:trial", ""},
	} {
		t.Run(name, func(t *testing.T) {
			w := playTrials(t, c.story)
			wantEqual(t, "states", w.releaseStates(), c.states)
			wantEqual(t, "the watch", w.watched(), c.watchOf)
		})
	}
}

func TestWhichReleasesAreProvenWithoutAWatch(t *testing.T) {
	for _, story := range []string{"v1", "v1 no-watch v2", "v1 no-traffic v2", "v1 v2:canary ignore-metrics done", "v1 stop v2"} {
		w := playTrials(t, story)
		rel, _ := w.fsm.View().Release("web")
		wantEqual(t, story, rel.Trial, starling.Trial{State: starling.ReleaseProven})
		wantEqual(t, story+": end of the watch", w.job(rel.Deployment).WatchEnd, time.Time{})
	}
}

func TestTrialSaysWhyAReleaseWasRejected(t *testing.T) {
	type reasons struct{ rejection, rolledBackBy, gaveUp string }
	for story, want := range map[string]reasons{
		"v1 v2 fails done":       {rejection: "crashes"},
		"v1 v2 now done":         {rejection: "it was rolled back by ann with d3", rolledBackBy: "ann"},
		"v1 v2 give-up now done": {rejection: "hopeless", gaveUp: "hopeless"},
		"v1 v2 60s give-up":      {gaveUp: "hopeless"},
		"v1 v2 60s give-up v2":   {},
	} {
		w := playTrials(t, story)
		got := TrialOf(w.job("d2"), w.fsm.View().JudgedReleases("web", w.clock))
		wantEqual(t, story, reasons{got.Rejection, got.RolledBackBy, got.GaveUp}, want)
	}
}

func TestAutomaticRollbackThatDoesNotSucceed(t *testing.T) {
	const back = " v1 v2 v3 fails "
	for name, c := range map[string]struct {
		story, states, runs string
		goesFurther         bool
	}{
		"it is cancelled":                     {back + "cancel", "v2:trial v3:trial", "v3", false},
		"it is aborted":                       {back + "user-aborts", "v2:trial v3:trial", "v3", false},
		"no watch follows a cancellation":     {back + "cancel v4:canary cancel 60s", "v2:trial v3:trial", "v3", false},
		"it times out":                        {back + "abort", "v2:trial v3:rejected", "v3", true},
		"it crashes":                          {back + "crash", "v2:rejected v3:rejected", "v3", true},
		"it times out with a healthy machine": {back + "healthy abort", "v2:trial v3:rejected v2:trial", "v2", false},
		"it crashes with a healthy machine":   {back + "healthy crash", "v2:rejected v3:rejected v2:rejected", "v2", true},
		"it times out before its pre hook":    {"pre-hook" + back + "healthy abort", "v2:trial v3:rejected", "v3", true},
		"it times out after its pre hook":     {"pre-hook" + back + "hook abort", "v2:trial v3:rejected", "v3", true},
		"its pre hook fails":                  {"pre-hook" + back + "hook-fails", "v2:rejected v3:rejected", "v3", true},
		"its post hook fails":                 {"post-hook" + back + "hook-fails", "v2:rejected v3:rejected v2:rejected", "v2", true},
		"its release has no auto_revert":      {"v1 no-traffic no-revert v2:canary done watched v3 fails abort", "v2:proven v3:rejected v2:proven", "v2", false},
	} {
		t.Run(name, func(t *testing.T) {
			w := playTrials(t, c.story)
			_, due := w.fsm.View().FailedRollback("web")
			wantEqual(t, "states", w.releaseStates(), "v1:proven "+c.states)
			wantEqual(t, "machines run", w.runs(), c.runs+" serve")
			wantEqual(t, "another step is due", due, c.goesFurther)
		})
	}
}

func TestGoalNamesTheOldestReleaseOnTrial(t *testing.T) {
	for story, want := range map[string]uint64{
		"v1 v2:canary":                       0,
		"v1 v2 v3:fetching":                  2,
		"v1 v2 v3 v4:canary":                 2,
		"v1 v2 v3 fails":                     2,
		"v1 v2 fails":                        0, // to a proven release
		"v1 v2 v3 now":                       0, // by a person
		"v1 v2 v3 now done v4:canary cancel": 2,
	} {
		wantEqual(t, story, goalOf(t, playTrials(t, story).driver, "web").TrialSince.Sequence, want)
	}
}

func TestTrialsBeginAfterTheLastProvenRelease(t *testing.T) {
	w := playTrials(t, "v1 v2 v3:fetching")
	since := func(then string) uint64 { return goalOf(t, w.play(t, then).driver, "web").TrialSince.Sequence }
	wantEqual(t, "while v2 is watched", since(""), 2)
	wantEqual(t, "after its watch", since("60s roll-out"), 0)
	wantEqual(t, "after the next release", since("done v4:fetching"), 3)
	wantEqual(t, "in a person's rollback to that", since("to=3"), 0)
	wantEqual(t, "which suspends its watch", w.play(t, "60s").releaseStates(), "v1:proven v2:proven v3:trial")
}

func TestReleaseOfLevel9IsStoredWithoutAState(t *testing.T) {
	v := playUnfinished(t, "v1 v2:canary").fsm.View()
	wantEqual(t, "stored", v.Releases("web")[0].Trial, starling.Trial{})
	wantEqual(t, "judged", v.JudgedReleases("web", v.Clock())[0].State, starling.ReleaseProven)
}

func TestUnchangedTrialIsNotMirroredAgain(t *testing.T) {
	w := playTrials(t, "v1 v2:canary")
	before := w.index
	wantEqual(t, "changed releases", len(w.play(t, "cancel").fsm.View().ChangedSince("east", before).Releases), 0)
}

func TestEntriesOfLevel9RecordNoTrials(t *testing.T) {
	for _, story := range []string{"v1 v2 v3:canary", "v1 v2 v3 now stop-now", "v1 v2 v3 watch-fails healthy crash"} {
		w := playWatched(t, story)
		wantEqual(t, story+": on trial since", goalOf(t, w.driver, "web").TrialSince.Sequence, 0)
		for _, rel := range w.fsm.View().Releases("web") {
			wantEqual(t, story, rel.Trial, starling.Trial{})
		}
	}
	for level, want := range map[int]string{9: "v1:proven v2:proven", 10: "v1:proven v2:trial"} {
		wantEqual(t, fmt.Sprint("suspension at level ", level), playAtLevel(t, level, "watched v1 v2 v3:canary 60s").releaseStates(), want)
	}
	wantEqual(t, "failed rollback", playWatched(t, "v1 v2 v3 watch-fails healthy crash").runs(), "v3 serve")
}
